package main

import (
	"context"
	"fmt"
	"io"
)

// maxZoneCostRatio is the target for the cost of zone-aware routing, relative to the same load without it.
const maxZoneCostRatio = 1.3

// measureZones measures the cost of zone-aware routing, which sends different endpoint priorities to the clients of
// each zone. It compares a server that uses it (the kind "near") with one that does not ("alike").
func measureZones(ctx context.Context, b *bench, w io.Writer) error {
	f := fanOut{dataSize: dataSize{1, scaled(b, 1_000)}, clients: scaled(b, 1_000), zoned: true}
	zoneUnaware, zoneAware := new(result), new(result)
	for range rounds {
		for kind, r := range map[string]*result{"alike": zoneUnaware, "near": zoneAware} {
			if err := f.measure(ctx, b, kind, scaled(b, 30), r); err != nil {
				return fmt.Errorf("%s: %w", kind, err)
			}
		}
	}
	fmt.Fprintf(w, "\n%d streams in %d zones, 1 service of %d endpoints\n", f.clients, zoneCount, f.Endpoints)
	report := func(what string, r *result) {
		fmt.Fprintf(w, "  %-15s change to last stream %s, server CPU %s, peak %d MB, live %d MB\n",
			what, formatPercentiles(r.latencies), formatPercentiles(r.cpu), r.peak>>20, r.live>>20)
	}
	report("zones ignored", zoneUnaware)
	report("zone-aware", zoneAware)
	printVerdict(w, "latency relative to no zone preference, at most", maxZoneCostRatio,
		medianRatio(zoneAware.latencies, zoneUnaware.latencies) <= maxZoneCostRatio)
	printVerdict(w, "CPU time relative to no zone preference, at most", maxZoneCostRatio,
		medianRatio(zoneAware.cpu, zoneUnaware.cpu) <= maxZoneCostRatio)
	printVerdict(w, "memory relative to no zone preference, at most", maxZoneCostRatio,
		float64(zoneAware.peak) <= maxZoneCostRatio*float64(zoneUnaware.peak))
	return nil
}
