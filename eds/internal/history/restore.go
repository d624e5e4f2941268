package history

import (
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// lastEntries contains the last entry for each process, service and guard from before this server started.
type lastEntries map[processKey]*client.StateChange

// snapshot reconstructs the fleet as it was before the restart. Comparing the result with the current Snapshot shows
// what changed while the server was down, instead of recording every endpoint as new. An endpoint whose entries have
// been evicted is assumed to be unchanged if its state began before the latest entry.
func (entries lastEntries) snapshot(current *registry.Snapshot) *registry.Snapshot {
	was := &registry.Snapshot{}
	services := make(map[string]*registry.Service)
	serviceNamed := func(name string) *registry.Service {
		if services[name] == nil {
			services[name] = &registry.Service{Name: name}
		}
		return services[name]
	}
	var latest time.Time
	for key, e := range entries {
		if e.At.After(latest) {
			latest = e.At
		}
		switch {
		case e.Kind == KindGuard && e.Service == "":
			was.Knowledge = registry.Conditions{Isolated: e.State == Active}.Knowledge()
		case e.Kind == KindGuard && e.State == Active:
			serviceNamed(e.Service).Guard = &registry.Guard{}
		case e.Kind == KindEndpoint:
			// An entry does not record the source, which is needed to find the endpoint in the current Snapshot. Only
			// endpoints from a manual list have no ID.
			source := registry.Gossip
			if key.id == uuid.Nil {
				source = registry.Manual
			}
			serviceNamed(e.Service).Endpoints = append(serviceNamed(e.Service).Endpoints,
				&registry.Endpoint{
					Addr:   e.Host,
					ID:     key.id,
					Source: source,
					State:  e.State,
					Served: e.Served,
				})
		}
	}
	for _, s := range current.Services {
		for _, e := range s.Endpoints {
			hasEntry := entries[processKey{subject{service: s.Name, endpoint: e.Addr}, e.ID}] != nil
			if !hasEntry && e.Since.Before(latest) {
				serviceNamed(s.Name).Endpoints = append(serviceNamed(s.Name).Endpoints, e)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		s := services[name]
		slices.SortFunc(s.Endpoints, func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) })
		was.Services = append(was.Services, s)
	}
	return was
}
