package envoyreport

import (
	"context"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyadmin"
)

// countersFilter makes Envoy send only the counters that addCounter uses.
const countersFilter = `^http\..*\.(downstream_rq_total|downstream_rq_5xx|no_route|rbac\.denied)$|` +
	`^listener\..*\.downstream_global_cx_overflow$|^` + envoyconfig.HoldOverflows + `$`

// listenerCounts holds the counters of Envoy's listeners.
type listenerCounts struct {
	client.EnvoyCounts
	holdOverflows uint64 // See envoyconfig.HoldOverflows. The EDS servers do not receive it.
}

// sample is one reading of an Envoy's counters and open files.
type sample struct {
	at                   time.Time
	counts               client.EnvoyCounts
	openFiles, fileLimit uint64
}

// window holds the samples of about the last minute, oldest first. Its first sample is the baseline for the counts. A
// new window has a sample of zeros, because that is where Envoy's counters begin.
type window []sample

// add appends a sample, and drops the baseline once the next sample is old enough to replace it.
func (w window) add(s sample) window {
	w = append(w, s)
	// Ticks are not exact, so without the margin the window would sometimes cover one interval more.
	const length = time.Minute - client.EnvoyReportEvery/2
	for s.at.Sub(w[1].at) >= length {
		w = w[1:]
	}
	return w
}

func (w window) latest() sample { return w[len(w)-1] }

func (w window) usage() client.EnvoyUsage {
	baseline, latest := w[0].counts, w.latest().counts
	usage := client.EnvoyUsage{
		Total: latest,
		LastMinute: client.EnvoyCounts{
			Requests:           increase(baseline.Requests, latest.Requests),
			ServerErrors:       increase(baseline.ServerErrors, latest.ServerErrors),
			NoRoute:            increase(baseline.NoRoute, latest.NoRoute),
			RefusedConnections: increase(baseline.RefusedConnections, latest.RefusedConnections),
		},
		FileLimit: w.latest().fileLimit,
	}
	for _, s := range w[1:] {
		// A sample from before the limit was changed says nothing about how close Envoy is to it.
		if s.fileLimit == usage.FileLimit {
			usage.OpenFiles = max(usage.OpenFiles, s.openFiles)
		}
	}
	return usage
}

// increase returns how much a counter has grown. A counter that has shrunk was reset through the admin interface.
func increase(before, after uint64) uint64 {
	if after < before {
		return after
	}
	return after - before
}

// readCounts fetches the counters of Envoy's listeners.
func readCounts(ctx context.Context, admin *envoyadmin.Client) (listenerCounts, error) {
	stats, err := admin.OpenStats(ctx, "Counters", countersFilter)
	if err != nil {
		return listenerCounts{}, err
	}
	defer stats.Close()
	return parseCounts(stats)
}

// parseCounts sums lines such as "http.http.no_route: 3" over all listeners that serve callers.
func parseCounts(stats io.Reader) (counts listenerCounts, err error) {
	err = envoyadmin.ScanStats(stats, func(name, text string) {
		if value, err := strconv.ParseUint(text, 10, 64); err == nil {
			addCounter(&counts, name, value)
		}
	})
	return counts, err
}

func addCounter(counts *listenerCounts, name string, value uint64) {
	_, scope, _ := strings.Cut(name, ".")
	switch {
	case strings.HasPrefix(scope, "admin."), strings.HasPrefix(scope, "async-client."):
		// These are requests to the admin interface, and Envoy's own requests to the EDS servers.
	case strings.HasSuffix(name, ".downstream_rq_total"):
		counts.Requests += value
	case strings.HasSuffix(name, ".downstream_rq_5xx"):
		counts.ServerErrors += value
	case strings.HasSuffix(name, ".no_route"), strings.HasSuffix(name, ".rbac.denied"):
		counts.NoRoute += value // An HTTPS listener's RBAC filter denies the hosts that it has no certificate for.
	case strings.HasSuffix(name, ".downstream_global_cx_overflow"):
		counts.RefusedConnections += value
	case name == envoyconfig.HoldOverflows:
		counts.holdOverflows = value
	}
}

// readOpenFiles returns how many files a process has open, and how many it may open. Both are zero if /proc does not
// show them, as on systems other than Linux.
func readOpenFiles(pid int) (open, limit uint64) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return 0, 0
	}
	n, err := process.FileDescriptorsLen()
	if err != nil || n < 0 {
		return 0, 0
	}
	limits, err := process.Limits()
	if err != nil {
		return 0, 0
	}
	return uint64(n), limits.OpenFiles
}
