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
	// Limit on the latency, as a multiple of the latency of changing an endpoint. If a route is sent too, it is a
	// multiple of the time that writing as many bytes to plain TCP connections takes.
	maxAddTimeRatio   = 3.0
	maxAddBlocked     = 2 * time.Millisecond
	maxAddMemoryRatio = 2.0 // Relative to clients that subscribe only to endpoints.
)

// addResult holds the measurements for one set of subscribed resource types.
type addResult struct {
	// Results for changing one endpoint, which is the baseline, and for adding a service.
	changed, added result
}

// measureAddedService measures how long a new service takes to reach all clients. It runs rollcall with clients that
// subscribe to endpoints only, to clusters too, and to routes too.
func measureAddedService(ctx context.Context, b *bench, w io.Writer) error {
	f := fanOut{dataSize: dataSize{scaled(b, 1_000), 10}, clients: scaled(b, 1_000)}
	endpoints := []string{resource.EndpointType}
	clusters := append([]string{resource.ClusterType}, endpoints...)
	routes := append([]string{resource.RouteType}, clusters...)
	fmt.Fprintf(w, "\n%d delta ADS streams, %d services of %d endpoints, one added\n", f.clients, f.Services, f.Endpoints)
	measured := make(map[string]*addResult)
	for _, variant := range []struct {
		name   string
		types  []string
		trials int
	}{
		{"endpoints", endpoints, 20},
		{"clusters", clusters, 20},
		{"routes", routes, 20},
	} {
		f.types = variant.types
		measurements, err := f.measureAdd(ctx, b, scaled(b, variant.trials))
		if err != nil {
			return fmt.Errorf("%s: %w", variant.name, err)
		}
		measured[variant.name] = measurements
	}
	rawWrites, err := b.measureRawWrites(f.clients, measured["routes"].added.size, scaled(b, 20))
	if err != nil {
		return err
	}
	printAddResults(w, measured, rawWrites)
	return nil
}

func printAddResults(w io.Writer, measured map[string]*addResult, rawWrites []time.Duration) {
	clusters, routes, endpointsOnly := measured["clusters"], measured["routes"], measured["endpoints"]
	report := func(what string, r *result) {
		fmt.Fprintf(w, "  %-43s %s, server CPU %s, caller blocked %s, peak %d MB\n", what,
			formatPercentiles(r.latencies), formatPercentiles(r.cpu), formatPercentiles(r.blocked), r.peak>>20)
	}
	report("one endpoint changed, EDS only", &endpointsOnly.changed)
	report("one endpoint changed", &clusters.changed)
	report("cluster and endpoints of a new service", &clusters.added)
	report("cluster, endpoints and route", &routes.added)
	fmt.Fprintf(w, "  %-43s %s\n",
		fmt.Sprintf("just writing those %d KB to each stream", routes.added.size>>10), formatPercentiles(rawWrites))
	printVerdict(w, "latency relative to an endpoint change, at most", maxAddTimeRatio,
		medianRatio(clusters.added.latencies, clusters.changed.latencies) <= maxAddTimeRatio)
	printVerdict(w, "caller blocked at most", maxAddBlocked, percentile(clusters.added.blocked, 99) <= maxAddBlocked)
	printVerdict(w, "latency with the route relative to just writing, at most",
		maxAddTimeRatio, medianRatio(routes.added.latencies, rawWrites) <= maxAddTimeRatio)
	printVerdict(w, "memory relative to EDS only, at most", maxAddMemoryRatio,
		float64(routes.added.peak)/float64(endpointsOnly.changed.peak) <= maxAddMemoryRatio)
}

// measureAdd alternates between changing an endpoint and adding a service, which it then removes again. Each change has
// a new mark, the number by which the clients recognize it.
func (f fanOut) measureAdd(ctx context.Context, b *bench, trials int) (*addResult, error) {
	measurements := new(addResult)
	return measurements, b.withServer(ctx, "rollcall", f, func(c *serverProcess, clients *clientGroup) error {
		for i := range trials {
			mark := 2*i + 1
			if err := measurements.changed.measure(c, clients,
				command{Do: doChange, Service: f.Services / 2, Mark: mark}, resource.EndpointType); err != nil {
				return err
			}
			if len(f.types) == 1 {
				continue // A client that subscribes only to endpoints never learns of new services.
			}
			// The first type is clusters or, if the clients subscribe to them, routes.
			awaitedTypes := []string{resource.EndpointType, f.types[0]}
			if err := measurements.added.measure(c, clients,
				command{Do: doAdd, Mark: mark + 1}, awaitedTypes...); err != nil {
				return err
			}
			if _, err := c.send(command{Do: doRemove, Mark: mark + 1}); err != nil {
				return err
			}
			time.Sleep(4 * settleDelay) // Wait for the ACKs.
		}
		return nil
	})
}

// measure makes one change and adds its measurements to r. A client has received the change once it has seen the
// change's mark in all the given resource types.
func (r *result) measure(c *serverProcess, clients *clientGroup, cmd command, typeURLs ...string) error {
	before, err := c.send(command{Do: doStats})
	if err != nil {
		return err
	}
	took, blocked, err := timeChange(c, clients, cmd, typeURLs...)
	if err != nil {
		return err
	}
	time.Sleep(settleDelay) // Wait for the ACKs.
	after, err := c.send(command{Do: doStats})
	if err != nil {
		return err
	}
	r.latencies, r.blocked, r.cpu = append(r.latencies, took), append(r.blocked,
		blocked), append(r.cpu, after.CPUBefore-before.CPU)
	r.peak, r.live = max(r.peak, after.Peak), max(r.live, after.Live)
	_, r.size = clients.maxReceived()
	return nil
}
