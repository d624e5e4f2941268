package api

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestTimelineListsOutagesAndOperatorChanges(t *testing.T) {
	r := newRig(t)
	timeline := func(query string) (v client.Timeline) {
		t.Helper()
		if err := json.Unmarshal([]byte(r.must(200, "GET", "/timeline"+query, "").body), &v); err != nil {
			t.Fatal(err)
		}
		return v
	}
	down := registrytest.Service("myservice", "10.0.0.1:80")
	r.opts.TimeSeries.Observe(registrytest.Settled(registrytest.Service("myservice", "10.0.0.1:80")), time.Now())
	down.Endpoints[0].State, down.Endpoints[0].Served = registry.StateDead, false
	r.opts.TimeSeries.Observe(registrytest.Settled(down), time.Now())

	r.must(200, "PATCH", hostByID, `{"state":"drain","reason":"disk errors"}`, "X-Rollcall-Actor", "ann")
	r.must(204, "DELETE", hostByID, "", "X-Rollcall-Actor", "bob")
	r.must(200, "PUT", "/edsservice/myservice/split", `{"tag":"version","shares":{"v2":100},"rest":0}`)
	r.must(204, "DELETE", "/edsservice/myservice/split", "")
	r.must(200, "PUT", "/routes/a.test", `{"service":"myservice"}`)
	r.must(200, "PATCH", "/hosts?zone=z1", `{"state":"drain"}`)

	got := timeline("?service=myservice&since=100d")
	if age := time.Since(got.Since); age < 24*time.Hour || age > 25*time.Hour {
		t.Errorf("the timeline begins %s ago, want 24h", age)
	}
	if len(got.Outages) != 1 || got.Outages[0].Service != "myservice" || !got.Outages[0].End.IsZero() || got.Outages[0].Cause != "10.0.0.1:80: its ports refuse connections" {
		t.Errorf("the outages are %+v, want one ongoing outage of myservice with its cause", got.Outages)
	}
	var texts, actions []string
	for _, m := range got.Marks {
		texts = append(texts, m.Text)
		actions = append(actions, m.Action)
	}
	if want := []string{"created", "created", "revoked", "created", "revoked", "created"}; !slices.Equal(actions, want) {
		t.Errorf("the marks' actions are %q, want %q", actions, want)
	}
	if want := []string{"drain zone=z1", "route a.test", "split version revoked", "split version=v2 100 %, the rest 0 %", "drain 127.0.0.1:8081 revoked", "drain 127.0.0.1:8081"}; !slices.Equal(texts, want) {
		t.Errorf("the marks are %q, want %q", texts, want)
	}
	if first := got.Marks[len(got.Marks)-1]; first.Actor != "ann" || first.Reason != "disk errors" || first.Service != "myservice" {
		t.Errorf("the oldest mark is %+v, want ann's drain in myservice with its reason", first)
	}
	if other := timeline("?service=other"); len(other.Outages) != 0 || len(other.Marks) != 0 {
		t.Errorf("the timeline of another service is %+v, want neither an outage nor the drain of a zone that it is not in", other)
	}

	r.must(204, "DELETE", "/routes/a.test", "")
	if latest := timeline("?service=myservice").Marks[0].Text; latest != "route a.test revoked" {
		t.Errorf("the latest mark is %q, want the revoked route", latest)
	}
	if marks := timeline("?service=other").Marks; len(marks) != 0 {
		t.Errorf("another service has the marks %+v", marks)
	}
}

func TestTimelineHasTheDeploysAndRebootsOfAService(t *testing.T) {
	now := time.Now()
	entry := func(minutesAgo int, id, version, state string) client.StateChange {
		return client.StateChange{
			At: now.Add(-time.Duration(minutesAgo) * time.Minute), Kind: "endpoint", Service: "shop", Machine: "web-1",
			Host: netip.MustParseAddrPort("10.0.0.1:80"), ID: id, Version: version, State: state,
		}
	}
	r := newRig(t)
	r.opts.History = func(history.Query) []client.StateChange {
		return []client.StateChange{
			entry(10, "c", "2", "healthy"), entry(11, "b", "2", "silent"),
			entry(29, "a", "1", "left"), entry(30, "b", "2", "healthy"), entry(90, "a", "1", "healthy"),
		}
	}
	server := httptest.NewServer(New(r.opts))
	t.Cleanup(server.Close)
	r.url = server.URL

	for query, want := range map[string]string{
		"?service=shop&since=1h": "[shop 2] [web-1]", "?since=20m": "[] [web-1]", "?service=other": "[] []",
	} {
		var v client.Timeline
		if err := json.Unmarshal([]byte(r.must(200, "GET", "/timeline"+query, "").body), &v); err != nil {
			t.Fatal(err)
		}
		if v.Deploys == nil || v.Reboots == nil {
			t.Errorf("GET /timeline%s omits a list, like a server that does not report it: %+v", query, v)
		}
		var deploys, machines []string
		for _, d := range v.Deploys {
			deploys = append(deploys, d.Service, d.To)
		}
		for _, reboot := range v.Reboots {
			machines = append(machines, reboot.Machine)
		}
		if got := fmt.Sprint(deploys, machines); got != want {
			t.Errorf("GET /timeline%s has %s, want %s", query, got, want)
		}
	}
}
