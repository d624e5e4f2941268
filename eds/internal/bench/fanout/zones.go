package main

import (
	"context"
	"fmt"
	"io"
)

// maxZoneCostRatio is the target for the cost of zone-aware routing, relative to the same load without it.
const nearShare = 1.3

// measureZones measures the cost of sending a different assignment to the clients of each zone.
func zones(ctx context.Context, b *bench, w io.Writer) error {
	f := fanOut{load: load{1, count(b, 1_000)}, clients: count(b, 1_000), zoned: true}
	alike, near := new(result), new(result)
	for range rounds {
		for kind, r := range map[string]*result{"alike": alike, "near": near} {
			if err := f.measure(ctx, b, kind, count(b, 30), r); err != nil {
				return fmt.Errorf("%s: %w", kind, err)
			}
		}
	}
	fmt.Fprintf(w, "\n%d streams in %d zones, 1 service of %d endpoints\n", f.clients, inZones, f.Endpoints)
	say := func(what string, r *result) {
		fmt.Fprintf(w, "  %-15s change to last stream %s, server CPU %s, peak %d MB, live %d MB\n", what, spread(r.all), spread(r.cpu), r.peak>>20, r.live>>20)
	}
	say("zones are alike", alike)
	say("near ones first", near)
	verdict(w, "times the time at most", nearShare, ratio(near.all, alike.all) <= nearShare)
	verdict(w, "times the CPU at most", nearShare, ratio(near.cpu, alike.cpu) <= nearShare)
	verdict(w, "times the memory at most", nearShare, float64(near.peak) <= nearShare*float64(alike.peak))
	return nil
}
