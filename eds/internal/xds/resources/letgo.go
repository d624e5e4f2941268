package resources

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

// IsLingering reports whether Envoys have the endpoint in their assignment as a lingering endpoint. A lingering
// endpoint is kept as unhealthy until its member has left, so that Envoy keeps reporting its requests in flight.
// noPanic has the same meaning as Watcher.NoPanic.
func (p *Publisher) Stays(service string, addr netip.AddrPort, noPanic bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	sv := p.services[service]
	if sv == nil || sv.current == nil {
		return false
	}
	return slices.ContainsFunc(sv.leaving, func(d departure) bool {
		return d.Addr == addr && d.stays &&
			slices.ContainsFunc(sv.current.after(d.seq, noPanic).Endpoints, func(e assignment.Endpoint) bool { return e.Addr == addr })
	})
}

// StopLingering makes a lingering endpoint leave in the same way as any other endpoint.
func (p *Publisher) LetGo(service string, addr netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	sv, now := p.services[service], time.Now()
	if sv == nil {
		return
	}
	for i := range sv.leaving {
		if d := &sv.leaving[i]; d.Addr == addr && d.stays {
			d.stays, d.until = false, now.Add(p.Farewell)
		}
	}
	p.release(now)
}
