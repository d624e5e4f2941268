package envoyreport

import (
	"context"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyadmin"
)

const (
	// clusterCountersFilter makes Envoy send only the counters that readClusterCounters uses.
	clusterCountersFilter = `^cluster\..*\.upstream_(cx_none_healthy|` +
		`rq_(total|pending_failure_eject|pending_overflow|cancelled|retry|completed|5xx))$|^` + envoyconfig.HoldRefusals + `$|` +
		`^cluster\..*\.ext_authz\.(denied|error)$`
	latencyFilter = `^cluster\..*\.upstream_rq_time$`

	latencyBuckets = 19 // The number of Envoy's default histogram buckets.
)

// clusterCounters holds the counters of one of Envoy's clusters. Envoy counts neither a cluster's requests nor those that
// callers abandon, so the requests are derived as the attempts minus the retries.
type clusterCounters struct {
	attempts, retries       uint64
	responses, serverErrors uint64
	connectFailures         uint64 // The attempts whose connection failed.
	holdRefusals            uint64 // The connection failures of held requests. Envoy has only the sum for all clusters.
	loginRefusals           uint64 // The requests that a login service refused. Envoy counts a response for each, but no attempt.
}

// hasHeldSince reports whether the cluster seems to have had held requests since an earlier sample.
func (c *clusterCounters) hasHeldSince(earlier clusterCounters) bool {
	return c.holdRefusals > earlier.holdRefusals && c.connectFailures > earlier.connectFailures
}

func (c *clusterCounters) add(stat string, value uint64) {
	switch stat {
	case "upstream_rq_total", // The attempt was sent to an endpoint.
		"upstream_rq_pending_overflow", // A circuit breaker rejected it.
		"upstream_rq_cancelled",        // The caller gave up before there was a connection.
		"upstream_cx_none_healthy":     // The cluster had no endpoint.
		c.attempts += value
	case "upstream_rq_pending_failure_eject":
		c.attempts += value
		c.connectFailures = value
	case "upstream_rq_retry":
		c.retries = value
	case "upstream_rq_completed":
		c.responses += value
	case "upstream_rq_5xx":
		c.serverErrors += value
	case "denied":
		c.loginRefusals = value
	case "error": // The login service gave no verdict. The caller gets 503, which none of the cluster's other counters has.
		c.attempts += value
		c.responses += value
		c.serverErrors += value
	}
}

// histogram holds the number of responses in each bucket. The counts are not cumulative.
type histogram [latencyBuckets]uint64

// readClusterCounters returns the counters of each cluster that has had a request.
func readClusterCounters(ctx context.Context, admin *envoyadmin.Client) (map[string]clusterCounters, error) {
	stats, err := admin.OpenStats(ctx, "Counters", clusterCountersFilter)
	if err != nil {
		return nil, err
	}
	defer stats.Close()
	clusters := make(map[string]clusterCounters)
	var holdRefusals uint64
	err = envoyadmin.ScanStats(stats, func(name, text string) {
		switch value, err := strconv.ParseUint(text, 10, 64); {
		case err != nil:
		case name == envoyconfig.HoldRefusals:
			holdRefusals = value
		default:
			cluster, stat := splitStatName(name)
			counters := clusters[cluster]
			counters.add(stat, value)
			clusters[cluster] = counters
		}
	})
	if err != nil {
		return nil, err
	}
	for name, counters := range clusters {
		// Envoy repeats a cluster's responses, but not its attempts, under names such as "shop.external".
		if counters.attempts == 0 {
			delete(clusters, name)
			continue
		}
		counters.holdRefusals = holdRefusals
		clusters[name] = counters
	}
	return clusters, nil
}

// readLatencies returns the latency histogram of each cluster. Envoy updates its histograms only every 5 seconds.
func readLatencies(ctx context.Context, admin *envoyadmin.Client) (map[string]histogram, error) {
	stats, err := admin.OpenStats(ctx, "Histograms", latencyFilter)
	if err != nil {
		return nil, err
	}
	defer stats.Close()
	clusters := make(map[string]histogram)
	err = envoyadmin.ScanStats(stats, func(name, text string) {
		if h, ok := parseHistogram(text); ok {
			cluster, _ := splitStatName(name)
			clusters[cluster] = h
		}
	})
	if err != nil {
		return nil, err
	}
	return clusters, nil
}

// splitStatName splits a name such as "cluster.shop.eu.upstream_rq_total" or "cluster.shop.eu.ext_authz.error". A cluster's
// name can contain dots.
func splitStatName(name string) (cluster, stat string) {
	name = strings.TrimPrefix(name, "cluster.")
	dot := strings.LastIndexByte(name, '.')
	cluster, stat = name[:max(0, dot)], name[dot+1:]
	if !strings.HasPrefix(stat, "upstream_") {
		cluster = strings.TrimSuffix(cluster, ".ext_authz")
	}
	return cluster, stat
}

// parseHistogram parses a text such as "B0.5(0,2) B1(1,7) ...". The second number of each pair counts the values up to
// the bucket's bound since Envoy started.
func parseHistogram(text string) (h histogram, ok bool) {
	buckets := strings.Fields(text)
	if len(buckets) != len(h) {
		return histogram{}, false
	}
	var below uint64
	for i := range h {
		_, number, _ := strings.Cut(strings.TrimSuffix(buckets[i], ")"), ",")
		upToBound, err := strconv.ParseUint(number, 10, 64)
		if err != nil || upToBound < below {
			return histogram{}, false
		}
		h[i] = upToBound - below
		below = upToBound
	}
	return h, true
}
