package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// resource is something that an EDS server could leak.
type resource struct {
	name   string
	metric string  // The server's Prometheus metric.
	scale  float64 // The metric's value for one unit.
	// The resource is flat if it grows by no more than the share maxGrowth plus slack units. The slack allows for
	// idle HTTP connections and recently lost members, which differ between checkpoints.
	maxGrowth, slack float64
}

const (
	mebibyte = 1 << 20
	// liveHeapMetric is not one of the server's metrics. sampleUsage adds it from the heap profile.
	liveHeapMetric = "live_heap_bytes"
)

var resources = []resource{
	{name: "goroutines", metric: "go_goroutines", scale: 1, slack: 15},
	{name: "file descriptors", metric: "process_open_fds", scale: 1, slack: 8},
	{name: "MiB live heap", metric: liveHeapMetric, scale: mebibyte, maxGrowth: 0.1, slack: 0.5},
	{name: "MiB resident", metric: "process_resident_memory_bytes", scale: mebibyte, maxGrowth: 0.1, slack: 2},
}

// usage has one value for each entry of resources. It is nil if nothing was measured.
type usage []float64

func (u usage) String() string {
	if u == nil {
		return "saved its profiles"
	}
	parts := make([]string, len(u))
	for i, value := range u {
		parts[i] = fmt.Sprintf("%.3g %s", value, resources[i].name)
	}
	return strings.Join(parts, ", ")
}

// sampleUsage measures the survivor's resources after a garbage collection. It also saves the survivor's profiles next
// to the logs, so that a leak can be found by comparing two of them. With -profile it only saves them, because
// the profiler's own memory would distort the measurement.
func (f *fleet) sampleUsage(ctx context.Context, label string) (usage, error) {
	debug := localfleet.NewAPIVia(debugAddr, f.network.Dialer(int(survivor)))
	defer debug.HTTP.CloseIdleConnections()
	for _, profile := range []string{"goroutine", "heap"} {
		body, err := debug.Expect(ctx, http.StatusOK, http.MethodGet, "/debug/pprof/"+profile+"?gc=1", "")
		if err != nil {
			return nil, err
		}
		file := filepath.Join(f.dir, label+"-"+profile+".pprof")
		if err := os.WriteFile(file, []byte(body), 0o600); err != nil {
			return nil, err
		}
	}
	if f.profile {
		return nil, nil
	}
	// The metrics include the garbage from writing the profiles. The text format of the heap profile instead reports
	// the size of the heap directly after the collection.
	heap, err := debug.Expect(ctx, http.StatusOK, http.MethodGet, "/debug/pprof/heap?gc=1&debug=1", "")
	if err != nil {
		return nil, err
	}
	metrics, err := f.survivorMetrics(ctx)
	if err != nil {
		return nil, err
	}
	metrics += strings.Replace(heap, "\n# HeapAlloc = ", "\n"+liveHeapMetric+" ", 1)
	var u usage
	for _, r := range resources {
		value, err := sumMetric(metrics, r.metric)
		if err != nil {
			return nil, err
		}
		u = append(u, value/r.scale)
	}
	return u, nil
}

func (f *fleet) survivorMetrics(ctx context.Context) (string, error) {
	api, err := f.apiAs(desk, survivor)
	if err != nil {
		return "", err
	}
	defer api.HTTP.CloseIdleConnections()
	return api.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
}

// sumMetric returns the sum of all series of a metric in Prometheus's text format.
func sumMetric(metrics, name string) (float64, error) {
	sum, found := 0.0, false
	for line := range strings.Lines(metrics) {
		if !strings.HasPrefix(line, name+" ") && !strings.HasPrefix(line, name+"{") {
			continue
		}
		fields := strings.Fields(line)
		value, err := strconv.ParseFloat(fields[len(fields)-1], 64)
		if err != nil {
			return 0, fmt.Errorf("read the metric %s: %w", name, err)
		}
		sum, found = sum+value, true
	}
	if !found {
		return 0, fmt.Errorf("the metric %s is missing", name)
	}
	return sum, nil
}
