package verdict

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

const (
	maxSeriesPerKind = 100
	restLabel        = "(others)" // The service of the series that counts the problems beyond maxSeriesPerKind.
	maxLabelBytes    = 300        // Enough for a host name. Clients choose their own names, which can be longer.
	// A scrape waits for a new verdict for a quarter of the time since the last scrape, within these limits, and then
	// exports the previous verdict. Frequent scrapes have short timeouts, and a hung EDS server must not make them fail.
	// Rare scrapes must not get a verdict that is a whole interval old.
	minScrapeWait = 400 * time.Millisecond
	maxScrapeWait = 3 * time.Second
)

// series holds the labels of one problem, other than its kind.
type series struct{ service, subject string }

// Gauge returns the metric from which the Prometheus rules raise their alerts.
func (c *Cache) Gauge() prometheus.Collector {
	desc := prometheus.NewDesc("rollcall_problems",
		"1 for each problem of the whole fleet in rollcall status. The kind none is always 0. Beyond 100 "+
			"problems of one kind, a series with service=\"(others)\" counts the rest.",
		[]string{"kind", "service", "subject"}, nil)
	var lastScrape atomic.Pointer[time.Time]
	lastScrape.Store(new(time.Now()))
	return metric.Set{Descs: []*prometheus.Desc{desc}, Read: func(w metric.Writer) {
		interval := time.Since(*lastScrape.Swap(new(time.Now())))
		ctx, cancel := context.WithTimeout(context.Background(), min(max(interval/4, minScrapeWait), maxScrapeWait))
		defer cancel()
		v := c.Get(ctx)
		if v == nil {
			return
		}
		w.Gauge(desc, 0, "none", "", "") // This tells a healthy fleet from a server that exports no verdict.
		for kind, all := range seriesByKind(v.Problems) {
			for _, s := range all[:min(len(all), maxSeriesPerKind)] {
				w.Gauge(desc, 1, kind, s.service, s.subject)
			}
			if rest := len(all) - maxSeriesPerKind; rest > 0 {
				w.Gauge(desc, float64(rest), kind, restLabel, "")
			}
		}
	}}
}

// seriesByKind returns the distinct series of each kind. They are sorted, so that every server exports the same ones at
// every scrape if there are too many.
func seriesByKind(problems []client.Seen) map[string][]series {
	byKind := make(map[string][]series)
	for _, p := range problems {
		byKind[p.Kind] = append(byKind[p.Kind], series{labelValue(p.Service), labelValue(finding.AlertSubject(p.Finding))})
	}
	for kind, all := range byKind {
		slices.SortFunc(all, func(a, b series) int {
			return cmp.Or(cmp.Compare(a.service, b.service), cmp.Compare(a.subject, b.subject))
		})
		byKind[kind] = slices.Compact(all)
	}
	return byKind
}

// labelValue makes an untrusted name safe to export. An invalid label or a duplicate series would fail the whole scrape.
func labelValue(name string) string {
	if name == restLabel {
		return "'" + name + "'"
	}
	return strings.ToValidUTF8(name[:min(len(name), maxLabelBytes)], "?")
}
