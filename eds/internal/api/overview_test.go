package api

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history/timeseries"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func (r *rig) overview(query string) (v client.Overview) {
	r.Helper()
	if err := json.Unmarshal([]byte(r.must(200, "GET", "/overview"+query, "").body), &v); err != nil {
		r.Fatal(err)
	}
	return v
}

func TestOverviewIncludesTimeSeriesOfRequestsErrorsAndLatency(t *testing.T) {
	r := newRig(t)
	if got := r.overview("").Services[0].Callers; got != nil {
		t.Errorf("before the first report, the series is %+v, want none", got)
	}
	r.opts.TimeSeries.TakeCallers = func(time.Time) map[string]client.Callers {
		return map[string]client.Callers{
			"myservice": {Requests: 90, ServerErrors: 7, Unanswered: 2, MedianMillis: 3.1, P95Millis: 40},
		}
	}
	r.opts.TimeSeries.Observe(r.registry.Snapshot(), time.Now())
	r.opts.TimeSeries.AddPoint(t.Context())

	for query, points := range map[string]int{"": 60, "?service=myservice": 360} {
		c, last := r.overview(query).Services[0].Callers, points-1
		got := fmt.Sprint(c.Requests[last:], c.ServerErrors[last:], c.Unanswered[last:], c.MedianMillis[last:], c.P95Millis[last:])
		if want := "[90] [7] [2] [3.1] [40]"; got != want {
			t.Errorf("GET /overview%s ends with %s, want %s", query, got, want)
		}
	}
}

func TestOverviewIncludesRequestCountsZonesAndOverrides(t *testing.T) {
	r := newRig(t)
	first := r.overview("").Services[0]
	if first.Name != "myservice" || first.Failed != nil || first.Done != nil || first.Bar != strings.Repeat("-", 60) {
		t.Errorf("before the first request, the overview is %+v, want myservice without any history", first)
	}
	edge := r.opts.Loads.Join("edge-1", fleet.Locality{}, netip.MustParseAddr("10.0.0.1"), func(time.Duration) {}, time.Now())
	edge.Report([]loadstats.ServiceReport{{Name: "myservice", Targets: []loadstats.TargetCount{
		{Addr: upstream().Endpoint.Addr, Done: 160, Failed: 70},
	}}}, time.Now())
	r.opts.TimeSeries.Observe(r.registry.Snapshot(), time.Now())
	r.opts.TimeSeries.AddPoint(t.Context())

	got := r.overview("").Services[0]
	zones := []client.ZoneOverview{{Region: "r1", Zone: "z1", Served: 1, Of: 1}}
	if got.Served != 1 || got.Of != 1 || !slices.Equal(got.Zones, zones) || got.Each != 16 || got.Failed == nil || *got.Failed != 0.438 || got.Set != nil {
		t.Errorf("the overview is %+v, want 1 served endpoint in z1, 16 requests/s and a failure ratio of 0.438", got)
	}
	if len(got.Done) != 60 || got.Done[59] != 160 || len(got.Failures) != 60 || got.Failures[59] != 70 || got.Bar != strings.Repeat("-", 59)+"u" {
		t.Errorf("the overview is %+v, want 60 points that end with 160 requests and 70 failures", got)
	}
	if one := r.overview("?service=myservice").Services; len(one) != 1 || len(one[0].Done) != 360 || one[0].Done[359] != 160 {
		t.Errorf("the overview of one service is %+v, want 360 points that end with 160 requests", one)
	}

	r.must(200, "PATCH", hostByID, `{"state":"drain"}`)
	r.must(200, "PUT", "/edsservice/myservice/split", `{"tag":"version","shares":{"v2":100},"rest":0}`)
	r.must(200, "PATCH", "/edsservice/myservice", `{"protocol":"h2","near":"zone"}`)
	r.must(200, "PUT", "/routes/a.test", `{"service":"myservice"}`)
	if got := r.overview("").Services[0]; !slices.Equal(got.Set, []string{"route a.test", "drain 127.0.0.1:8081", "2 more"}) || got.Served != 0 || got.Of != 1 {
		t.Errorf("with four overrides, the overview is %+v, want two listed, two counted and 0 of 1 served", got)
	}
	r.must(204, "DELETE", "/routes/a.test", "")
	r.must(204, "DELETE", hostByID, "")
	r.must(200, "PATCH", "/hosts?zone=z1", `{"state":"drain"}`)
	if got := r.overview("").Services[0].Set; !slices.Equal(got, []string{"h2, near zone", "split version", "drain zone=z1"}) {
		t.Errorf("the overrides are %q, want the settings, the split and the drain of the zone", got)
	}
}

// BenchmarkOverview asks for 5,000 services with two endpoints each, all of which have requests.
func BenchmarkOverview(b *testing.B) {
	r := newRig(b)
	requests := make(map[string]loadstats.Requests)
	var members []*fleet.Member
	for i := range 10_000 {
		m := upstream()
		m.ID, m.Service = uuid.UUID{9, byte(i >> 8), byte(i)}, fmt.Sprintf("service-%04d", i/2)
		m.Endpoint.Addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 8080)
		m.Endpoint.Locality.Zone = fmt.Sprintf("z%d", i%3)
		members = append(members, m)
	}
	snap, _ := registry.New(registry.Options{}).Decide(registry.Input{Now: start, Settled: true, Members: members})
	r.registry.stale = snap
	r.opts.TimeSeries = timeseries.New(timeseries.Options{TakeRequests: func() map[string]loadstats.Requests { return requests }, Servers: func() []*fleet.Member { return nil }, SaveOutages: func(map[string]client.Outage) {}})
	r.opts.TimeSeries.Observe(snap, time.Now())
	random := rand.New(rand.NewPCG(1, 2))
	for range 60 {
		for i, s := range snap.Services { // Each service gets up to 100 requests a second, with random noise.
			requests[s.Name] = loadstats.Requests{Done: uint64(max(0, float64(i%1000)+random.NormFloat64()*math.Sqrt(float64(i%1000)))), Failed: random.Uint64N(100) / 97}
		}
		r.opts.TimeSeries.AddPoint(b.Context())
	}
	handler := middleware.New(New(r.opts), middleware.Options{Logger: r.opts.Logger})
	for _, accepts := range []string{"", "gzip"} {
		b.Run("accepts "+accepts, func(b *testing.B) {
			for b.Loop() {
				req := httptest.NewRequestWithContext(b.Context(), "GET", "http://localhost/overview", nil)
				req.Header.Set("Accept-Encoding", accepts)
				w := httptest.NewRecorder()
				handler.ServeHTTP(w, req)
				n, _ := io.Copy(io.Discard, w.Body)
				b.ReportMetric(float64(n), "bytes")
			}
		})
	}
}
