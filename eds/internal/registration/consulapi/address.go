package consulapi

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// resolveTimeout limits how long a registration waits for DNS.
const resolveTimeout = 2 * time.Second

// endpointAddr returns the address of a service. An empty or loopback Address means the caller's machine.
func (a *Agent) endpointAddr(r *http.Request, machine netip.Addr, s service) (netip.AddrPort, error) {
	resolve := func(ip netip.Addr) (netip.AddrPort, error) {
		return sender.ResolveEndpoint(r, netip.AddrPortFrom(ip.Unmap(), uint16(s.Port)), a.opts.LocalAddr, a.opts.Allow)
	}
	literal := s.Address
	if strings.HasPrefix(literal, "[") && strings.HasSuffix(literal, "]") {
		literal = literal[1 : len(literal)-1]
	}
	switch ip, err := netip.ParseAddr(literal); {
	case err == nil && ip.IsUnspecified():
		return netip.AddrPort{}, invalid("Invalid service address")
	case err == nil:
		return resolve(ip)
	case s.Address == "" || healthcheck.IsLoopback(s.Address):
		return resolve(machine)
	}
	for _, ip := range a.lookUpHost(r.Context(), s.Address, machine) {
		if addr, err := resolve(ip); err == nil {
			return addr, nil
		}
	}
	a.throttledLogger.Warn("the host name in a registration does not resolve to an address that its sender may "+
		"register; using the sender's address", "service", sanitize.Clip(s.Service, fleet.MaxServiceName),
		"name", sanitize.Clip(s.Address, fleet.MaxServiceName), "sender", machine)
	return resolve(machine)
}

// lookUpHost returns the candidate addresses for a host name, in an order that does not depend on the DNS server, so
// that registering again does not move the service. If the caller's machine is among them, it is the only candidate.
func (a *Agent) lookUpHost(ctx context.Context, name string, machine netip.Addr) []netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	found, _ := a.opts.LookupHost(ctx, "ip", name) // The caller treats a failure like a name without addresses.
	var addrs []netip.Addr
	for _, ip := range found {
		ip = ip.Unmap()
		if ip == machine {
			return []netip.Addr{machine}
		}
		// A loopback address in DNS or in this server's hosts file says nothing about the caller's machine.
		if !ip.IsLoopback() {
			addrs = append(addrs, ip)
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}
