package proxyless

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// prometheusConfig is that of docs/monitoring.md, with other addresses.
const prometheusConfig = `
scrape_configs:
- job_name: rollcall
  http_sd_configs:
  - url: http://127.0.0.1:8080/prometheus/sd
    refresh_interval: 1s
  relabel_configs:
  - source_labels: [__meta_rollcall_state]
    regex: left|refused
    action: drop
  - source_labels: [__meta_rollcall_service]
    target_label: service
  - source_labels: [__meta_rollcall_state]
    target_label: state
`

// A real Prometheus finds the endpoints, sees one die, and keeps its list while the EDS server is
// away.
func TestPrometheusFollowsTheFleet(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "prometheus", "prometheus")
	if docs.CodeBlockWith(t, docs.MonitoringPage, "yaml", "http_sd_configs") != strings.TrimSpace(prometheusConfig) {
		t.Errorf("%s has another configuration", docs.MonitoringPage)
	}
	h := harness.New(t)
	eds, first, second := h.AddEDS(), h.AddUpstream(), h.AddUpstream()
	port := harness.FreePort(t)
	shows := h.StartPrometheus(port, "prometheus", strings.Replace(prometheusConfig, "127.0.0.1:8080", h.Addresses.HTTP, 1))
	one, two := localfleet.LoopbackAddr(first.Port)+" myservice ", localfleet.LoopbackAddr(second.Port)+" myservice "
	shows(one+"healthy", two+"healthy")
	killed := time.Now()
	first.Kill()
	shows(one+"dead", two+"healthy")
	t.Logf("Prometheus knows of a death after %v", time.Since(killed).Round(time.Millisecond))
	eds.Kill()
	const failures = "prometheus_sd_http_failures_total"
	api := localfleet.NewAPI(localfleet.LoopbackAddr(port))
	before := must.Get(harness.Metric(harness.Context(t), api, failures))(t)
	h.Eventually("Prometheus fails to refresh its targets twice", func(ctx context.Context) error {
		n, err := harness.Metric(ctx, api, failures)
		if err == nil && n < before+2 {
			err = fmt.Errorf("%v refreshes have failed", n-before)
		}
		return err
	})
	shows(one+"dead", two+"healthy")
}
