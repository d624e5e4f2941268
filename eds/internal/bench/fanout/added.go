package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
)

// Performance targets for adding a service, on two cores.
const (
	// Relative to changing an endpoint or, if a route is sent too, to raw writes of the same size.
	addedShare   = 3.0
	addedBlocked = 2 * time.Millisecond
	addedLeaner  = 10.0 // How many times less CPU time than LinearCache with MuxCache.
	addedMemory  = 2.0  // Relative to clients that subscribe only to endpoints.
)

// addResult holds the measurements for one server and one set of subscribed resource types.
type growth struct {
	changed, added result
}

// measureAddedService measures how long a new service takes to reach all clients.
func added(ctx context.Context, b *bench, w io.Writer) error {
	f := fanOut{load: load{count(b, 1_000), 10}, clients: count(b, 1_000)}
	endpoints := []string{resource.EndpointType}
	clusters := append([]string{resource.ClusterType}, endpoints...)
	routes := append([]string{resource.RouteType}, clusters...)
	fmt.Fprintf(w, "\n%d delta ADS streams, %d services of %d endpoints, one added\n", f.clients, f.Services, f.Endpoints)
	measured := make(map[string]*growth)
	for _, of := range []struct {
		name, kind string
		types      []string
		trials     int
	}{{"endpoints", "rollcall", endpoints, 20}, {"clusters", "rollcall", clusters, 20}, {"routes", "rollcall", routes, 20}, {"mux", "mux", clusters, 5}} {
		f.types = of.types
		g, err := f.grow(ctx, b, of.kind, count(b, of.trials))
		if err != nil {
			return fmt.Errorf("%s of %s: %w", of.name, of.kind, err)
		}
		measured[of.name] = g
	}
	only, err := b.written(f.clients, measured["routes"].added.size, count(b, 20))
	if err != nil {
		return err
	}
	judge(w, measured, only)
	return nil
}

func judge(w io.Writer, measured map[string]*growth, only []time.Duration) {
	own, routes, mux, alone := measured["clusters"], measured["routes"], measured["mux"], measured["endpoints"]
	say := func(what string, r *result) {
		fmt.Fprintf(w, "  %-43s %s, server CPU %s, caller blocked %s, peak %d MB\n", what, spread(r.all), spread(r.cpu), spread(r.blocked), r.peak>>20)
	}
	say("one endpoint changed, endpoints alone", &alone.changed)
	say("one endpoint changed", &own.changed)
	say("cluster and endpoints of a new service", &own.added)
	say("the same, LinearCache and MuxCache", &mux.added)
	say("cluster, endpoints and route", &routes.added)
	fmt.Fprintf(w, "  %-43s %s\n", fmt.Sprintf("only to write those %d KB to each", routes.added.size>>10), spread(only))
	verdict(w, "times a changed endpoint at most", addedShare, ratio(own.added.all, own.changed.all) <= addedShare)
	verdict(w, "caller blocked at most", addedBlocked, percentile(own.added.blocked, 99) <= addedBlocked)
	verdict(w, "times less CPU than LinearCache and MuxCache", addedLeaner, ratio(mux.added.cpu, own.added.cpu) >= addedLeaner)
	verdict(w, "with its route, times only writing the same at most", addedShare, ratio(routes.added.all, only) <= addedShare)
	verdict(w, "times the memory with endpoints alone at most", addedMemory, float64(routes.added.peak)/float64(alone.changed.peak) <= addedMemory)
}

// measureAdd alternates between changing an endpoint and adding a service, which it then removes again.
func (f fanOut) grow(ctx context.Context, b *bench, kind string, trials int) (*growth, error) {
	g := new(growth)
	return g, b.with(ctx, kind, f, func(c *child, clients *crowd) error {
		for i := range trials {
			mark := 2*i + 1
			if err := g.changed.measure(c, clients, order{Do: doChange, Service: f.Services / 2, Mark: mark}, resource.EndpointType); err != nil {
				return err
			}
			if len(f.types) == 1 {
				continue // A client that subscribes only to endpoints never learns of new services.
			}
			last := []string{resource.EndpointType, f.types[0]}
			if err := g.added.measure(c, clients, order{Do: doAdd, Mark: mark + 1}, last...); err != nil {
				return err
			}
			if _, err := c.tell(order{Do: doRemove, Mark: mark + 1}); err != nil {
				return err
			}
			time.Sleep(4 * settle) // Wait for the ACKs.
		}
		return nil
	})
}

// measure makes one change and adds its measurements to r. A client has received the change once it has seen the mark
// in all the given resource types.
func (r *result) measure(c *child, clients *crowd, o order, in ...string) error {
	before, err := c.tell(order{Do: doStats})
	if err != nil {
		return err
	}
	took, blocked, err := once(c, clients, o, in...)
	if err != nil {
		return err
	}
	time.Sleep(settle) // Wait for the ACKs.
	after, err := c.tell(order{Do: doStats})
	if err != nil {
		return err
	}
	r.all, r.blocked, r.cpu = append(r.all, took), append(r.blocked, blocked), append(r.cpu, after.CPUBefore-before.CPU)
	r.peak, r.live = max(r.peak, after.Peak), max(r.live, after.Live)
	_, r.size = clients.most()
	return nil
}
