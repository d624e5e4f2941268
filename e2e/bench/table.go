package main

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"
)

// result holds the measurements of one benchmark, which is one row of the table. It has at least one measurement.
type result struct {
	row
	took []time.Duration
}

func printTable(w io.Writer, results []result) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "trials\tmedian\t99 %\tmax\t  what\t  wanted")
	for _, r := range results {
		sorted := slices.Sorted(slices.Values(r.took))
		median, p99, longest := percentile(sorted, 50), percentile(sorted, 99), sorted[len(sorted)-1]
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t  %s\t  %s\n", len(sorted),
			r.unit.format(median), r.unit.format(p99), r.unit.format(longest),
			r.name, r.want.verdict(median, p99, longest, r.unit))
	}
	return t.Flush()
}

// percentile returns the p-th percentile of the sorted values, using the nearest-rank method.
func percentile(sorted []time.Duration, p int) time.Duration {
	return sorted[(len(sorted)*p+99)/100-1]
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
