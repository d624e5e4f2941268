package api

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// Limits on checking the addresses in a new manual list. The audit log records those addresses together with the
// operator who listed them.
const (
	warnMost   = 16
	warnWithin = 500 * time.Millisecond
)

// listWarnings returns warnings about a manual list that has just been stored. It flags addresses that are dead or
// refuse connections and, if the list pins the service, addresses that no member has registered.
func (a *api) warnings(ctx context.Context, o override.Override, s registry.Service) []string {
	var said []string
	var foreign []netip.AddrPort
	for _, listed := range o.Endpoints {
		at := s.At(listed.Addr)
		i := slices.IndexFunc(at, func(h *registry.Endpoint) bool { return h.Source == registry.Gossip })
		switch {
		case i < 0:
			foreign = append(foreign, listed.Addr)
		case at[i].State == registry.StateDead && len(said) < warnMost:
			said = append(said, fmt.Sprintf("%s is dead", listed.Addr))
		}
	}
	some := foreign[:min(len(foreign), warnMost)]
	refuses := a.refusing(ctx, some)
	for i, addr := range some {
		switch {
		case refuses[i]:
			said = append(said, fmt.Sprintf("%s refuses connections", addr))
		case o.Mode == override.Pin:
			said = append(said, fmt.Sprintf("%s is not an endpoint that registered itself for service %q", addr, o.Service))
		}
	}
	if more := len(foreign) - len(some); more > 0 && o.Mode == override.Pin {
		said = append(said, fmt.Sprintf("%d more addresses are not endpoints that registered themselves for service %q", more, o.Service))
	}
	return said
}

// dialAll dials the addresses concurrently, and reports for each whether it refused the connection.
func (a *api) refusing(ctx context.Context, addrs []netip.AddrPort) []bool {
	ctx, cancel := context.WithTimeout(ctx, warnWithin)
	defer cancel()
	refuses := make([]bool, len(addrs))
	var dialing sync.WaitGroup
	for i, addr := range addrs {
		dialing.Go(func() { refuses[i] = a.Refuses(ctx, addr) })
	}
	dialing.Wait()
	return refuses
}
