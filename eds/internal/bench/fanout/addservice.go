package main

import (
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// addService adds a service and its route to the snapshot, as the registry does. It returns the time just before it
// published the change.
//
// This file is the server side of the scenario that measures how long a new service takes to reach all xDS clients. A
// mark is a number that identifies one change. The new service is named after it, so that the clients can tell when the
// change has arrived.
func (r *rollcallServer) addService(mark int) (time.Time, error) {
	added := &registry.Service{Name: markText(mark), Endpoints: r.snapshot.Services[0].Endpoints}
	return r.publish(append(slices.Clone(r.snapshot.Services), added)), nil
}

func (r *rollcallServer) removeService(mark int) error {
	r.publish(slices.DeleteFunc(slices.Clone(r.snapshot.Services), func(s *registry.Service) bool {
		return s.Name == markText(mark)
	}))
	return nil
}

// publish makes the server serve the given services. It returns the time just before it did, so that building the
// snapshot is not measured.
func (r *rollcallServer) publish(services []*registry.Service) time.Time {
	r.snapshot = snapshotWithRoutes(services, r.snapshot.Routes)
	r.pushSeq++
	at := time.Now()
	r.Update(r.snapshot)
	return at
}

// snapshotWithRoutes returns a snapshot of services in which each service has a route for its own name.
func snapshotWithRoutes(services []*registry.Service, previousRoutes *route.Table) *registry.Snapshot {
	slices.SortFunc(services, func(a, b *registry.Service) int { return strings.Compare(a.Name, b.Name) })
	routeInputs := make([]route.Service, len(services))
	for i := range services {
		routeInputs[i] = route.Service{Name: services[i].Name, Alive: true}
	}
	return &registry.Snapshot{
		Knowledge: registry.Conditions{Settled: true}.Knowledge(),
		Services:  services,
		Routes:    route.Resolve(route.Input{Now: time.Now(), Services: routeInputs, Previous: previousRoutes}),
	}
}
