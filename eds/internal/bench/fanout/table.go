package main

import (
	"fmt"
	"io"
	"slices"
	"time"
)

const header = `Times are the median / the 99th percentile / the maximum. Peak memory is the server's VmHWM, including the
initial sync of all clients. Live memory is the Go heap after a garbage collection. All servers use the garbage
collector settings of rollcall eds. Clients use Envoy's flow control windows and read size, except in the rows with
narrow windows, which use the defaults of gRPC's own clients.`

func (f fanOut) print(w io.Writer, r *result) {
	fmt.Fprintf(w, "\n%s\n", f.row().name)
	fmt.Fprintf(w, "  change to last stream %s, server CPU %s, caller blocked %s, peak %d MB, live %d MB\n",
		formatPercentiles(r.latencies), formatPercentiles(r.cpu), formatPercentiles(r.blocked), r.peak>>20, r.live>>20)
	f.targets.printVerdicts(w, r)
}

// printVerdict prints whether a target was met.
func printVerdict(w io.Writer, what string, limit any, ok bool) {
	verdict := "reached"
	if !ok {
		verdict = "NOT REACHED"
	}
	fmt.Fprintf(w, "    %s %v: %s\n", what, limit, verdict)
}

// printVerdicts prints whether each of the targets was met.
func (l targets) printVerdicts(w io.Writer, r *result) {
	report := func(what string, limit any, ok bool) { printVerdict(w, what, limit, ok) }
	if l.latency > 0 {
		report("99th percentile at most", l.latency, percentile(r.latencies, 99) <= l.latency)
	}
	if l.cpu > 0 {
		report("server CPU at most", l.cpu, percentile(r.cpu, 50) <= l.cpu)
	}
	if l.blocked > 0 {
		report("caller blocked at most", l.blocked, percentile(r.blocked, 100) <= l.blocked)
	}
	if l.peak > 0 {
		report("peak MB at most", l.peak, r.peak>>20 <= l.peak)
	}
}

// formatPercentiles formats the median, the 99th percentile and the maximum of d.
func formatPercentiles(d []time.Duration) string {
	return fmt.Sprintf("%.1f / %.1f / %.1f ms",
		millis(percentile(d, 50)), millis(percentile(d, 99)), millis(percentile(d, 100)))
}

func medianRatio(a, b []time.Duration) float64 {
	return float64(percentile(a, 50)) / float64(percentile(b, 50))
}

// percentile returns the smallest value that p percent of the values do not exceed.
func percentile(values []time.Duration, p int) time.Duration {
	sorted := slices.Sorted(slices.Values(values))
	return sorted[(len(sorted)*p+99)/100-1]
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
