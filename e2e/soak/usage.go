package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// resource is something that an EDS server could leak.
type resource struct {
	name   string
	metric string  // The server's Prometheus metric.
	scale  float64 // The metric's value for one unit.
	// The resource is flat if it grows by no more than the share maxGrowth plus slack units.
	maxGrowth, slack float64
}

const mebibyte = 1 << 20

var resources = []resource{
	{name: "goroutines", metric: "go_goroutines", scale: 1, maxGrowth: 0.05, slack: 5},
	{name: "file descriptors", metric: "process_open_fds", scale: 1, maxGrowth: 0.05, slack: 5},
	{name: "MiB live heap", metric: "go_memstats_heap_alloc_bytes", scale: mebibyte, maxGrowth: 0.1, slack: 0.5},
	{name: "MiB resident", metric: "process_resident_memory_bytes", scale: mebibyte, maxGrowth: 0.1, slack: 2},
}

// usage has one value for each entry of resources.
type usage []float64

func (u usage) String() string {
	parts := make([]string, len(u))
	for i, value := range u {
		parts[i] = fmt.Sprintf("%.3g %s", value, resources[i].name)
	}
	return strings.Join(parts, ", ")
}

// sampleUsage measures the survivor's resources after a garbage collection. It also saves the survivor's profiles next
// to the logs, so that a leak can be found by comparing two rounds.
func (f *fleet) sampleUsage(ctx context.Context, round int) (usage, error) {
	debug := f.loopbackAPI(survivor, debugAddr)
	defer debug.Close()
	for _, profile := range []string{"goroutine", "heap"} {
		body, err := debug.Expect(ctx, http.StatusOK, http.MethodGet, "/debug/pprof/"+profile+"?gc=1", "")
		if err != nil {
			return nil, err
		}
		file := filepath.Join(f.dir, fmt.Sprintf("round-%03d-%s.pprof", round, profile))
		if err := os.WriteFile(file, []byte(body), 0o600); err != nil {
			return nil, err
		}
	}
	api, err := f.apiAs(desk, survivor)
	if err != nil {
		return nil, err
	}
	defer api.Close()
	metrics, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
	if err != nil {
		return nil, err
	}
	return parseUsage(metrics)
}

// parseUsage reads the resources from metrics in Prometheus's text format.
func parseUsage(metrics string) (usage, error) {
	var u usage
	var errs []error
	for _, r := range resources {
		_, rest, _ := strings.Cut(metrics, "\n"+r.metric+" ")
		text, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.ParseFloat(text, 64)
		if err != nil {
			errs = append(errs, fmt.Errorf("read the metric %s: %w", r.metric, err))
		}
		u = append(u, value/r.scale)
	}
	return u, errors.Join(errs...)
}
