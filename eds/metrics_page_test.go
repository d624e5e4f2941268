package eds

import (
	"fmt"
	"log/slog"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

const metricsIntro = `# Metrics

<!-- Generated. Do not edit: run go test ./eds -run MetricsPage -update -->

Every EDS server serves these Prometheus metrics at ` + "`GET /metrics`" + ` on its HTTP address. Each server reports its own view
and its own clients, so [scrape all of them](../monitoring.md). rollcall comes with [alert rules](../alerts.md) and a
[Grafana dashboard](../../packaging/grafana/rollcall.json).
`

// metricSection is a section of the page. A metric goes into the first section whose pattern matches its name.
type metricSection struct {
	title, pattern, intro string
}

var metricSections = []metricSection{
	{
		title:   "Services and requests",
		pattern: "^rollcall_(endpoints|requests|load|guard|route|site)",
	},
	{
		title:   "What callers got",
		pattern: "^rollcall_caller",
		intro: "These metrics come from the reports of `rollcall envoy run`. Every EDS server has the figures of the whole " +
			"fleet, so combine the\nservers with `max` instead of `sum`, as in " +
			"`max by (service) (rate(rollcall_caller_requests_total[5m]))`.",
	},
	{title: "Clients", pattern: "^rollcall_(xds|services_asked|change)"},
	{title: "Members and registrations", pattern: "^rollcall_(members|agents|gossip|registration)"},
	{title: "Overrides", pattern: "^rollcall_overrides"},
	{title: "The EDS server", pattern: "^rollcall_"},
}

// After a change to a metric, run this test with -update to regenerate the page.
func TestMetricsPageIsCurrent(t *testing.T) {
	free := netip.MustParseAddrPort("127.0.0.1:0")
	s := newServer(Options{HTTP: free, XDS: free, Gossip: free, DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { _ = s.stops.Stop() })
	p, err := newParts(s.opts, &s.stops)
	if err != nil {
		t.Fatal(err)
	}
	optional := siteCertMetrics(nil) // Only a server with a CA of its own has these.
	var metrics []metricDoc
	for _, c := range slices.Concat(p.metricCollectors(p.components()), optional) {
		metrics = append(metrics, describeMetrics(t, c)...)
	}
	slices.SortFunc(metrics, func(a, b metricDoc) int { return strings.Compare(a.name, b.name) })

	var page strings.Builder
	page.WriteString(metricsIntro)
	for _, section := range metricSections {
		fmt.Fprintf(&page, "\n## %s\n\n", section.title)
		if section.intro != "" {
			page.WriteString(section.intro + "\n\n")
		}
		page.WriteString("| Metric | Type | Meaning |\n|---|---|---|\n")
		pattern := regexp.MustCompile(section.pattern)
		var remaining []metricDoc
		for _, m := range metrics {
			if pattern.MatchString(m.name) {
				fmt.Fprintf(&page, "| `%s%s` | %s | %s |\n", m.name, m.labels, m.kind, m.help)
			} else {
				remaining = append(remaining, m)
			}
		}
		metrics = remaining
	}
	golden.Check(t, "../docs/reference/metrics.md", page.String())
}

// metricDoc is what the page says about a metric.
type metricDoc struct {
	name, kind, help string
	labels           string // Such as "{service,served}". Empty if there are none.
}

// A Desc reveals its fields only as text.
var descText = regexp.MustCompile(`fqName: "(\w+)", help: (".*"), unit: .* variableLabels: (\{.*\})\}$`)

// describeMetrics returns the metrics of a collector. A scrape would not do, because it leaves out every metric that has no
// sample yet. A Desc has no type, so this relies on Prometheus's convention that only the names of counters end in _total.
func describeMetrics(t *testing.T, c prometheus.Collector) []metricDoc {
	t.Helper()
	descs := make(chan *prometheus.Desc)
	go func() {
		c.Describe(descs)
		close(descs)
	}()
	var docs []metricDoc
	for desc := range descs {
		fields := descText.FindStringSubmatch(desc.String())
		if fields == nil {
			t.Errorf("cannot parse %s", desc)
			continue
		}
		help, err := strconv.Unquote(fields[2])
		if err != nil {
			t.Errorf("cannot parse the help of %s: %v", desc, err)
		}
		m := metricDoc{name: fields[1], kind: "gauge", help: help, labels: strings.TrimSuffix(fields[3], "{}")}
		if _, isHistogram := c.(metric.Durations); isHistogram {
			m.kind = "histogram"
		} else if strings.HasSuffix(m.name, "_total") {
			m.kind = "counter"
		}
		docs = append(docs, m)
	}
	return docs
}
