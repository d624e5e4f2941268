package eds

import (
	"net/http"
	"strings"
	"testing"
)

// Prometheus measures an increase from the first sample, so an alert would miss a counter that first appears at 1.
func TestMetricsUsedByAlertsAreExportedAsZeroAtStartup(t *testing.T) {
	s := startServer(t, Options{Version: "v1.2.3"})
	resp, err := http.Get("http://" + s.resources.http.Addr().String() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var text strings.Builder
	if err := resp.Write(&text); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`rollcall_refused_total{reason="http_rate"} 0`, `rollcall_panics_total{where="gossip"} 0`, `rollcall_notifications_total{outcome="failed"} 0`,
		`rollcall_database_unreadable_records_total{kind="member"} 0`, `rollcall_eds_servers{state="silent"} 0`, `rollcall_members_refused{cause="services"} 0`,
		`rollcall_xds_pushes_total 0`, `rollcall_probe_seconds_count{outcome="refused"} 0`, `rollcall_blocking_queries 0`, `version="v1.2.3"`,
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%s is missing from /metrics", want)
		}
	}
}
