package envoy

import (
	"errors"
	"fmt"
	"net/netip"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// TCPListener is a port on which Envoy forwards each connection to an endpoint of a service, without interpreting it.
// Options.ProxyProtocol does not apply to it.
type TCPListener struct {
	Address netip.AddrPort
	Service string
}

// checkTCP validates o.TCP. Envoy lets its listeners share a port, and the kernel would then divide the callers among
// them, so addresses that overlap are rejected here.
func (o Options) checkTCP() error {
	if len(o.TCP) > 0 && !o.Dynamic {
		return errors.New("tcp listeners need a dynamic bootstrap: the EDS servers send their clusters")
	}
	taken := []netip.AddrPort{o.Listener, o.Admin}
	if o.HTTPS != nil && o.HTTPS.Redirect.IsValid() {
		taken = append(taken, o.HTTPS.Redirect, o.HTTPS.Challenges)
	}
	for _, l := range o.TCP {
		addr := unmap(l.Address)
		if !addr.IsValid() || addr.Addr().Zone() != "" || addr.Port() == 0 {
			return fmt.Errorf("tcp listener address is %q: want ip:port, with a port other than 0", l.Address)
		}
		if err := fleet.CheckService(l.Service); err != nil {
			return fmt.Errorf("tcp listener %s: %w", addr, err)
		}
		if o.Listener.String() == calls.Listener {
			if err := calls.CheckTCP(addr); err != nil {
				return err
			}
		}
		for _, other := range taken {
			if overlap(addr, other) {
				return fmt.Errorf("tcp listener %s overlaps with Envoy's address %s: want a port of its own", addr, other)
			}
		}
		taken = append(taken, addr)
	}
	return nil
}

// overlap reports whether a connection could be meant for both addresses. A listener on [::] also accepts IPv4.
func overlap(a, b netip.AddrPort) bool {
	covers := func(ip, other netip.Addr) bool {
		if ip == netip.IPv4Unspecified() {
			return other.Is4()
		}
		return ip == other || ip == netip.IPv6Unspecified()
	}
	return a.Port() == b.Port() && (covers(a.Addr(), b.Addr()) || covers(b.Addr(), a.Addr()))
}

// declareTCPServices adds the services of Options.TCP to rollcall's settings in the node's metadata, so that the EDS
// servers send clusters that suit them. It adds nothing if the list is too long, because the other settings matter more.
func (b *builder) declareTCPServices(settings map[string]any) {
	if len(b.TCP) == 0 {
		return
	}
	var services []any
	for _, l := range b.TCP {
		services = append(services, l.Service)
	}
	envoyconfig.AddIfFits(settings, map[string]any{envoyconfig.NodeTCP: services})
}

// tcpListeners returns the listeners for Options.TCP. They are part of the bootstrap, so they work with EDS servers of
// any release, and Envoy fails to start if it cannot open one.
func (b *builder) tcpListeners() (all []*listenerv3.Listener) {
	for _, l := range b.TCP {
		addr := unmap(l.Address)
		all = append(all, b.TCPListener(addr, l.Service, b.listenerSettings(addr)))
	}
	return all
}
