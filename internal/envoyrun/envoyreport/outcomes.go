package envoyreport

import (
	"context"
	"maps"
	"math"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyadmin"
)

// maxReportedServices keeps a report below the 1 MiB that the servers accept. The counts of the other services wait for a
// later report, and the random order of a map gives each its turn.
const maxReportedServices = 2000

// outcomeMeter turns the statistics of one Envoy process into what each service's callers got since the previous report.
//
// The differences are taken here, because only this process knows where its Envoy's counters began. The servers therefore
// keep nothing for each pair of Envoy and service, and no restart on either side can count a request twice. In return,
// a server that misses a report misses its counts.
type outcomeMeter struct {
	serviceOf map[string]string // See Options.ServiceOf.
	sequence  uint64
	reported  map[string]baseline // By cluster.

	counters map[string]clusterCounters // The counters of the previous sample, by cluster.
	isIdle   bool                       // Whether the previous sample had nothing to report, not even the latency of earlier responses.
}

// baseline is how much of a cluster's statistics has been reported.
type baseline struct {
	counters            clusterCounters
	requests, responses uint64
	latency             histogram
}

func newOutcomeMeter(serviceOf map[string]string) *outcomeMeter {
	return &outcomeMeter{serviceOf: serviceOf, reported: make(map[string]baseline)}
}

// measure returns the outcomes since its last result. It returns nil if there are none, or if Envoy does not answer.
func (m *outcomeMeter) measure(ctx context.Context, admin *envoyadmin.Client) *client.EnvoyOutcomes {
	counters, err := readClusterCounters(ctx, admin)
	if err != nil {
		return nil
	}
	if m.isIdle && maps.Equal(counters, m.counters) {
		return nil
	}
	latencies, err := readLatencies(ctx, admin) // After an error, a later report catches up on the latency.
	outcomes := m.advance(counters, latencies)
	m.counters = counters
	m.isIdle = outcomes == nil && err == nil
	return outcomes
}

func (m *outcomeMeter) advance(counters map[string]clusterCounters, latencies map[string]histogram) *client.EnvoyOutcomes {
	maps.DeleteFunc(m.reported, func(cluster string, _ baseline) bool {
		_, exists := counters[cluster]
		return !exists
	})
	services := make(map[string]client.OutcomeCounts)
	for cluster, current := range counters {
		service, isMapped := m.serviceOf[cluster]
		if !isMapped {
			service = cluster
		}
		if fleet.CheckService(service) != nil {
			continue
		}
		base := m.reported[cluster]
		counts := base.advanceCounters(current)
		if latency, known := latencies[cluster]; known {
			counts.Latency = base.advanceLatency(latency)
		}
		m.reported[cluster] = base
		if counts.Requests > 0 || counts.Responses > 0 || counts.ServerErrors > 0 || len(counts.Latency) > 0 {
			services[service] = counts
		}
		if len(services) == maxReportedServices {
			break
		}
	}
	if len(services) == 0 {
		return nil
	}
	m.sequence++
	return &client.EnvoyOutcomes{Sequence: m.sequence, Services: services}
}

// advanceCounters moves the baseline to the current counters, and returns the difference.
func (b *baseline) advanceCounters(current clusterCounters) client.OutcomeCounts {
	// Counters start again when a cluster is removed and added, or when they are reset through the admin interface.
	wasReset := current.attempts < b.counters.attempts || current.retries < b.counters.retries ||
		current.responses < b.counters.responses || current.serverErrors < b.counters.serverErrors
	if wasReset {
		*b = baseline{latency: b.latency}
	}
	// Envoy counts a retry before its attempt, so the difference between them dips while the retry waits.
	requests := max(b.requests, current.attempts-min(current.retries, current.attempts))
	// A login service's refusals are left out, because they would hide the errors and hangs of the requests that it approves.
	responses := max(b.responses, current.responses-min(current.loginRefusals, current.responses))
	counts := client.OutcomeCounts{
		Requests:     saturate(requests - b.requests),
		Responses:    saturate(responses - b.responses),
		ServerErrors: saturate(current.serverErrors - b.counters.serverErrors),
	}
	// A held request makes many attempts, and Envoy counts none of them as a retry. It is therefore counted by its response.
	if current.hasHeldSince(b.counters) {
		counts.Requests = counts.Responses
	}
	b.counters = current
	b.requests, b.responses = requests, responses
	return counts
}

// advanceLatency moves the baseline to the current histogram, and returns the difference without trailing zeros.
func (b *baseline) advanceLatency(current histogram) []uint32 {
	if current == b.latency {
		return nil
	}
	counts := make([]uint32, len(current))
	length := 0
	for i, n := range current {
		counts[i] = saturate(increase(b.latency[i], n))
		if counts[i] > 0 {
			length = i + 1
		}
	}
	b.latency = current
	return counts[:length]
}

func saturate(n uint64) uint32 { return uint32(min(n, math.MaxUint32)) }
