package resources

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

// IsLingering reports whether Envoys have the endpoint in their assignment as a lingering endpoint. A draining endpoint
// is normally removed as soon as clients have acknowledged it as unhealthy. A lingering endpoint stays, as unhealthy,
// until its member has left, because Envoy reports requests in flight only for endpoints that it has. noPanic selects
// the Envoys whose panic threshold is disabled (see Watcher.NoPanic).
func (p *Publisher) IsLingering(service string, addr netip.AddrPort, noPanic bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	svc := p.services[service]
	if svc == nil || svc.current == nil {
		return false
	}
	return slices.ContainsFunc(svc.leaving, func(d departure) bool {
		return d.Addr == addr && d.lingers &&
			slices.ContainsFunc(svc.current.forStream(d.seq, noPanic).Endpoints, func(e assignment.Endpoint) bool {
				return e.Addr == addr
			})
	})
}

// StopLingering makes a lingering endpoint leave in the same way as any other endpoint.
func (p *Publisher) StopLingering(service string, addr netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	svc, now := p.services[service], time.Now()
	if svc == nil {
		return
	}
	for i := range svc.leaving {
		if d := &svc.leaving[i]; d.Addr == addr && d.lingers {
			d.lingers, d.deadline = false, now.Add(p.DepartureTimeout)
		}
	}
	p.finishDepartures(now)
}
