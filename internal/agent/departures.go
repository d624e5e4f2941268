package agent

import (
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// departure is an endpoint that was removed from the table. It is kept because the engine may reveal only later that
// the container was stopped on purpose.
type departure struct {
	addr    netip.AddrPort
	service string
	run     string // The container's instance. See containers.Endpoint.
	// The instance as the EDS servers know it, which includes the generation.
	instance string
	served   bool
	draining bool
}

// recordDeparture remembers an endpoint that is being removed. The caller must hold mu.
func (t *endpointTable) recordDeparture(ep *localEndpoint) {
	t.departed = append(t.departed[max(0, len(t.departed)+1-containers.MaxExits):], departure{
		addr:     ep.Member.Endpoint.Addr,
		service:  ep.Member.Service,
		run:      ep.Instance,
		instance: ep.instance(),
		served:   ep.served,
		draining: ep.draining,
	})
}

// wasServed reports whether a container instance was in service when it exited. The caller must hold mu.
func (t *endpointTable) wasServed(run string) bool {
	return slices.ContainsFunc(t.departed, func(d departure) bool { return d.run == run && d.served })
}

// wasStopped reports whether an exit was deliberate. Podman does not always report that, so an exit during a drain is
// considered deliberate too. The caller must hold mu.
func (t *endpointTable) wasStopped(e containers.Exit) bool {
	return e.Stopped || t.drains[e.Instance] != nil ||
		slices.ContainsFunc(t.departed, func(d departure) bool { return d.draining && d.run == e.Instance })
}

// setExits stores the most recent exits of containers.
func (t *endpointTable) setExits(exits []containers.Exit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.exits = exits
	t.changed.Set()
}

// stopEntries returns an entry for each departed endpoint whose container was told to stop.
func (t *endpointTable) stopEntries() (entries []agentproto.Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	stopped := make(map[string]bool, len(t.exits))
	for _, e := range t.exits {
		stopped[e.Instance] = e.Stopped
	}
	for _, d := range t.departed {
		if d.draining || stopped[d.run] {
			entries = append(entries,
				agentproto.Entry{Addr: d.addr, State: agentproto.Stopped, Instance: d.instance, Service: d.service})
		}
	}
	return entries
}
