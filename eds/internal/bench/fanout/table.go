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

// libraryNames holds the display names of the go-control-plane caches that rollcall is compared with.
var libraryNames = map[string]string{"snapshot": "SnapshotCache", "linear": "LinearCache"}

func (f fanOut) print(w io.Writer, results map[string]*result) {
	fmt.Fprintf(w, "\n%s\n", f.row().name)
	for _, kind := range f.kinds {
		r := results[kind]
		fmt.Fprintf(w, "  %-9s change to last stream %s, server CPU %s, caller blocked %s, peak %d MB, live %d MB\n",
			kind, formatPercentiles(r.latencies), formatPercentiles(r.cpu),
			formatPercentiles(r.blocked), r.peak>>20, r.live>>20)
	}
	ours := results["rollcall"]
	for _, kind := range f.kinds {
		if other := results[kind]; other != ours {
			fmt.Fprintf(w, "  %s / rollcall: time %.1f, CPU %.1f, blocked %.1f, peak %.1f\n",
				libraryNames[kind], medianRatio(other.latencies, ours.latencies),
				medianRatio(other.cpu, ours.cpu), medianRatio(other.blocked, ours.blocked),
				float64(other.peak)/float64(ours.peak))
		}
	}
	f.targets.printVerdicts(w, ours, results["linear"])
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
func (l targets) printVerdicts(w io.Writer, ours, linear *result) {
	report := func(what string, limit any, ok bool) { printVerdict(w, what, limit, ok) }
	if l.latency > 0 {
		report("99th percentile at most", l.latency, percentile(ours.latencies, 99) <= l.latency)
	}
	if l.cpu > 0 {
		report("server CPU at most", l.cpu, percentile(ours.cpu, 50) <= l.cpu)
	}
	if l.blocked > 0 {
		report("caller blocked at most", l.blocked, percentile(ours.blocked, 100) <= l.blocked)
	}
	if l.peak > 0 {
		report("peak MB at most", l.peak, ours.peak>>20 <= l.peak)
	}
	if l.minSpeedup > 0 {
		report("speedup over LinearCache, at least",
			l.minSpeedup, medianRatio(linear.latencies, ours.latencies) >= l.minSpeedup)
	}
	if l.maxTimeRatio > 0 {
		report("latency relative to LinearCache, at most",
			l.maxTimeRatio, medianRatio(ours.latencies, linear.latencies) <= l.maxTimeRatio)
	}
	if l.minMemoryAdvantage > 0 {
		report("memory of LinearCache relative to rollcall, at least",
			l.minMemoryAdvantage, float64(linear.peak)/float64(ours.peak) >= l.minMemoryAdvantage)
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
