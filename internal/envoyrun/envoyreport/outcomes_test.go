package envoyreport

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyadmin"
)

func TestOutcomesAreReadFromEnvoysStatistics(t *testing.T) {
	stats := map[string]string{
		"Counters": strings.Repeat("cluster.shop.eu.external.upstream_rq_completed: 9\n", 30_000) + // More than 1 MiB.
			`cluster.cache.upstream_rq_total: 4
cluster.wiki.eu.ext_authz.denied: 50
cluster.wiki.eu.ext_authz.error: 3
cluster.wiki.eu.upstream_rq_completed: 51
cluster.wiki.eu.upstream_rq_total: 2
cluster.service_backend.upstream_cx_none_healthy: 1
cluster.shop.eu.upstream_rq_5xx: 2
cluster.shop.eu.upstream_rq_cancelled: 1
cluster.shop.eu.upstream_rq_completed: 9
cluster.shop.eu.upstream_rq_pending_failure_eject: 3
cluster.shop.eu.upstream_rq_retry: 3
cluster.shop.eu.upstream_rq_total: 10
cluster.xds_cluster.upstream_rq_total: 2
`,
		"Histograms": "cluster.shop.eu.upstream_rq_time: B0.5(0,2) B1(0,2)" + strings.Repeat(" B5(1,9)", latencyBuckets-2),
	}
	var queries atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		queries.Add(1)
		io.WriteString(w, stats[r.FormValue("type")])
	}))
	defer server.Close()
	admin := &envoyadmin.Client{Address: server.Listener.Addr().String()}
	defer admin.Close()
	meter := newOutcomeMeter(map[string]string{"service_backend": "blog", "cache": ""})
	want := &client.EnvoyOutcomes{Sequence: 1, Services: map[string]client.OutcomeCounts{
		"blog":    {Requests: 1},
		"wiki.eu": {Requests: 5, Responses: 4, ServerErrors: 3},
		"shop.eu": {Requests: 11, Responses: 9, ServerErrors: 2, Latency: []uint32{2, 0, 7}},
	}}
	if got := meter.measure(t.Context(), admin); !reflect.DeepEqual(got, want) {
		t.Errorf("the outcomes are %+v, want %+v", got, want)
	}
	if got := meter.measure(t.Context(), admin); got != nil {
		t.Errorf("without new requests, the outcomes are %+v", got)
	}
	queries.Store(0)
	meter.measure(t.Context(), admin)
	if n := queries.Load(); n != 1 {
		t.Errorf("an idle Envoy got %d queries, want only the one for its counters", n)
	}
}

func TestEachRequestIsReportedOnce(t *testing.T) {
	var base baseline
	for _, step := range []struct {
		what                string
		counters            clusterCounters
		requests, responses uint32
	}{
		{"one request is under way", clusterCounters{attempts: 10, responses: 9}, 10, 9},
		{"its retry waits", clusterCounters{attempts: 10, retries: 1, responses: 9}, 0, 0},
		{"its retry succeeds", clusterCounters{attempts: 11, retries: 1, responses: 10}, 0, 1},
		{"the counters are reset", clusterCounters{attempts: 2, responses: 2}, 2, 2},
		{"a request is held", clusterCounters{attempts: 9, responses: 2, connectFailures: 6, holdRefusals: 6}, 0, 0},
		{"it succeeds", clusterCounters{attempts: 12, responses: 3, connectFailures: 8, holdRefusals: 8}, 1, 1},
		{"another service is held", clusterCounters{attempts: 13, responses: 3, connectFailures: 8, holdRefusals: 20}, 1, 0},
		{"a refusal lacks its response so far", clusterCounters{attempts: 13, responses: 3, loginRefusals: 1}, 0, 0},
		{"its response is counted", clusterCounters{attempts: 13, responses: 4, loginRefusals: 1}, 0, 0},
		{"an approved request is answered", clusterCounters{attempts: 13, responses: 5, loginRefusals: 1}, 0, 1},
	} {
		if got := base.advanceCounters(step.counters); got.Requests != step.requests || got.Responses != step.responses {
			t.Errorf("%s: got %+v, want %d requests and %d responses", step.what, got, step.requests, step.responses)
		}
	}
}

func TestServicesThatDoNotFitWaitForTheNextReport(t *testing.T) {
	const extra = 10
	var busy histogram
	for i := range busy {
		busy[i] = 1e6
	}
	counters, latencies := make(map[string]clusterCounters), make(map[string]histogram)
	for i := range maxReportedServices + extra {
		name := fmt.Sprintf("%0*d", fleet.MaxServiceName, i)
		counters[name] = clusterCounters{attempts: 1e8, responses: 1e8, serverErrors: 1e8}
		latencies[name] = busy
	}
	meter := newOutcomeMeter(nil)
	if body, err := json.Marshal(meter.advance(counters, latencies)); err != nil || len(body) > 1e6 {
		t.Errorf("the first report has %d bytes: %v", len(body), err)
	}
	if second := meter.advance(counters, latencies); second == nil || len(second.Services) != extra {
		t.Errorf("the second report is %+v, want %d services", second, extra)
	}
}
