package upstream

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// RegisterEndpoint is like [Register], but for an endpoint that another process serves at addr. The caller is
// responsible for monitoring that process and reporting its health with [Registration.SetHealthy]. [Registration.Serve]
// cannot be used.
//
// Gossip listens on the address that [EndpointGossip] returns, unless [WithGossip] is given. Use [WithHealthPath] or
// [WithProbe] to set how EDS servers check the endpoint.
func RegisterEndpoint(ctx context.Context, addr netip.AddrPort, svc Service, opts ...Option) (*Registration, error) {
	o := endpointOptions(opts)
	o.host = hostos.From(ctx)
	if err := o.applyMachine(net.TCPAddrFromAddrPort(addr), &svc); err != nil {
		return nil, fmt.Errorf("register service %q: %w", svc.Name, err)
	}
	if !o.gossipAddr.IsValid() {
		var err error
		if o.gossipAddr, err = EndpointGossip(ctx, addr, o.seeds); err != nil {
			return nil, fmt.Errorf("register service %q: %w", svc.Name, err)
		}
	}
	return register(ctx, net.TCPAddrFromAddrPort(addr), svc, o)
}

// EndpointGossip returns the local address, with port 0, on which to gossip for an endpoint at addr. It sends no
// packets. In order of preference, it returns:
//   - addr's IP address, if that belongs to this machine, which proves that the endpoint runs here (or a loopback
//     address, if addr is reached over loopback)
//   - the source address that this machine uses to reach a seed given as an IP address, preferring seeds that are not
//     on loopback
//   - the source address that this machine uses to reach addr
func EndpointGossip(ctx context.Context, addr netip.AddrPort, seeds []string) (netip.AddrPort, error) {
	endpointSource, err := sourceAddrFor(ctx, addr)
	if err == nil && (endpointSource.Addr() == addr.Addr().Unmap() || endpointSource.Addr().IsLoopback()) {
		return endpointSource, nil
	}
	var loopbackSource netip.AddrPort
	for _, seed := range seeds {
		seedAddr, ok := gossip.SeedAddr(seed)
		if !ok {
			continue
		}
		source, err := sourceAddrFor(ctx, seedAddr)
		switch {
		case err != nil:
		case source.Addr().IsLoopback():
			loopbackSource = source
		default:
			return source, nil
		}
	}
	if loopbackSource.IsValid() {
		return loopbackSource, nil
	}
	return endpointSource, err
}

// CheckEndpoint validates the registration that [RegisterEndpoint] would make with the same arguments, without
// registering anything.
func CheckEndpoint(addr netip.AddrPort, svc Service, opts ...Option) error {
	return check(net.TCPAddrFromAddrPort(addr), svc, endpointOptions(opts))
}

// Check validates the registration that [Register] would make for a listener on addr, without registering anything.
func Check(addr netip.AddrPort, svc Service, opts ...Option) error {
	return check(net.TCPAddrFromAddrPort(addr), svc, newOptions(opts))
}

func check(ln net.Addr, svc Service, opts options) error {
	if err := opts.applyMachine(ln, &svc); err != nil {
		return err
	}
	_, err := newMember(ln, svc, opts)
	return err
}

// endpointOptions returns the options for registering on behalf of another process. OnBehalf tells EDS servers that the
// state of this process's gossip port says nothing about the endpoint.
func endpointOptions(opts []Option) options {
	o := newOptions(opts)
	o.probe.OnBehalf = true
	return o
}

// sourceAddrFor returns the source address, with port 0, that this machine uses to reach addr. It sends no packets.
func sourceAddrFor(ctx context.Context, addr netip.AddrPort) (netip.AddrPort, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "udp", addr.String())
	if err != nil {
		return netip.AddrPort{}, opterr.Errorf("no gossip address found, since this machine has no route "+
			"to %s: set %s: %w", addr.Addr(), opterr.Name("WithGossip"), err)
	}
	defer conn.Close()
	source, err := listenAddr(conn.LocalAddr())
	return netip.AddrPortFrom(source.Addr(), 0), err
}
