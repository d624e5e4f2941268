package api

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

func TestWriteWaitsForAcknowledgements(t *testing.T) {
	r := withThree(t)
	check := r.form()
	const drain, host, wait = `{"state":"drain"}`, "/edsservice/myservice/hosts/127.0.0.1:8082", "wait=acked"
	for _, tt := range []struct {
		status             int
		method, path, body string
		in, out            string // what is asked for, by port
	}{
		{200, "PATCH", host + "?", drain, "", "8082"},
		{200, "PATCH", host + "?timeout=30s&", drain, "", "8082"}, // again: nothing changes, but a client may still be behind
		{200, "PATCH", host + "?", `{"state":null,"load_balancing_weight":5}`, "8082", ""},
		{200, "DELETE", host + "?", "", "8082", ""},
		{200, "PATCH", hostByID + "?", `{"state":"exclude"}`, "", "8081"},
		{201, "POST", "/edsservice/myservice?", `{"hosts":[{"ip_address":"127.0.0.1","port":8090}]}`, "8090", ""},
		{200, "PUT", "/edsservice/myservice?", `{"hosts":[{"ip_address":"127.0.0.1","port":8083}]}`, "8083", "8081 8082 8090"},
		{200, "PUT", "/edsservice/myservice?", `{"hosts":[{"ip_address":"127.0.0.1","port":8083}]}`, "8083", "8081 8082"},
		{200, "DELETE", "/edsservice/myservice?", "", "8082 8083", ""},
		{200, "DELETE", "/overrides?service=myservice&", "", "8081", ""},
	} {
		for _, behind := range [][]string{nil, {"edge-7"}} {
			if behind != nil && tt.method != "PATCH" && tt.method != "PUT" { // these cannot be repeated
				continue
			}
			r.asked, r.behind = nil, behind
			step := answers{tt.status, tt.method, tt.path + wait, tt.body}
			got := r.must(step.status, step.method, step.path, step.body)
			var said struct {
				Acked  *bool
				Behind []string
				Served int
			}
			if err := json.Unmarshal([]byte(got.body), &said); err != nil || said.Acked == nil || *said.Acked != (behind == nil) || !slices.Equal(said.Behind, behind) {
				t.Errorf("%s %s answers %s", step.method, step.path, got.body)
			}
			if len(r.asked) != 1 || (portsOf(r.asked[0].Served) != tt.in && behind == nil) || (portsOf(r.asked[0].NotServed) != tt.out && behind == nil) || len(r.asked[0].Overrides) == 0 {
				t.Fatalf("%s %s %s waits for %+v, want in %q, out %q", step.method, step.path, tt.body, r.asked, tt.in, tt.out)
			}
			for id, stamp := range r.asked[0].Overrides {
				if now, _ := r.store.StampOf(id); now != stamp || stamp.IsZero() {
					t.Errorf("%s %s waits for stamp %s of %s, want %s", step.method, step.path, stamp, id, now)
				}
			}
		}
	}
	r.behind = []string{"edge-7", "EDS server x: no answer"}
	check(answers{200, "PATCH", host + "?" + wait, drain})
	check(answers{200, "DELETE", host + "?" + wait, ""})
	check(answers{200, "PUT", "/edsservice/myservice?" + wait, payload})
}

func TestWriteOfARouteWaitsForAcknowledgements(t *testing.T) {
	r := newRig(t)
	check, id := r.form(), override.Key{Route: "shop/api"}.ID()
	for i, step := range []answers{
		{200, "PUT", "/routes/Shop?prefix=/api&wait=acked", `{"service":"myservice"}`},
		{200, "DELETE", "/routes/shop?prefix=/api&wait=acked", ""},
		{200, "PUT", "/routes/shop?prefix=/api&wait=acked", `{"service":"myservice"}`},
		{200, "DELETE", "/overrides/" + id + "?wait=acked", ""},
	} {
		if r.behind = nil; i%2 == 1 {
			r.behind = []string{"edge-7"}
		}
		check(step)
		q := r.asked[i]
		if now, _ := r.store.StampOf(id); q.Route != "shop/api" || q.Service != "" || q.Overrides[id] != now || now.IsZero() {
			t.Errorf("%s %s waits for %+v", step.method, step.path, q)
		}
	}
	if got := r.must(200, "PUT", "/routes/shop?wait=acked", `{"service":"myservice"}`).body; !strings.Contains(got, `"clients":{"have":2,"of":3},"acked":false,"acked_by":2,"behind":["edge-7"]`) {
		t.Errorf("it answers %s", got)
	}
}

// Endpoints stay as they are, but Envoys receive another cluster.
func TestWriteOfSettingsWaitsForTheCluster(t *testing.T) {
	r := newRig(t)
	r.must(200, "PATCH", "/edsservice/myservice?wait=acked", `{"protocol":"h2"}`)
	if q := r.asked[0]; !q.Cluster || q.Service != "myservice" || len(q.Served)+len(q.NotServed) > 0 {
		t.Errorf("asked about %+v", q)
	}
}

func TestWriteOfSettingsThatChangeTheAssignmentWaitsForTheEndpoints(t *testing.T) {
	r := withThree(t)
	r.must(201, "POST", "/edsservice/myservice", `{"hosts":[{"ip_address":"127.0.0.1","port":8090}]}`)
	const all = "8081 8082 8083 8090" // The smallest aperture is three.
	for _, tt := range []struct{ patch, ports string }{
		{`{"warmup":"1h"}`, all},
		{`{"near":"zone"}`, all},
		{`{"aperture":3}`, all},
		{`{"protocol":"h2"}`, ""},
		{`{"aperture":null}`, all},
		{`{"near":null}`, all},
		{`{"warmup":null}`, all},
	} {
		r.asked = nil
		r.must(200, "PATCH", "/edsservice/myservice?wait=acked", tt.patch)
		if q := r.asked[0]; !q.Cluster || portsOf(q.Served) != tt.ports || len(q.NotServed) > 0 {
			t.Errorf("%s waits for %+v, want the cluster and the ports %q", tt.patch, q, tt.ports)
		}
	}
}

func portsOf(addrs []netip.AddrPort) string {
	var ports []string
	for _, a := range addrs {
		ports = append(ports, fmt.Sprint(a.Port()))
	}
	return strings.Join(ports, " ")
}

// Only the process that the path names is asked about: another one may be served at its
// address.
func TestWaitIsAboutTheProcessInThePath(t *testing.T) {
	r := newRig(t)
	r.must(200, "PATCH", hostByID+"?wait=acked", `{"state":"drain"}`)
	r.must(200, "PATCH", "/edsservice/myservice/hosts/127.0.0.1:8081?wait=acked", `{"state":"drain"}`)
	if r.asked[0].Process != memberID || r.asked[1].Process != uuid.Nil {
		t.Errorf("asked about %s and %s", r.asked[0].Process, r.asked[1].Process)
	}
}

// A drain that another operator undoes at once must not be reported as acknowledged: a script
// stops the process then.
func TestWaitEndsWhenTheOverrideIsReplaced(t *testing.T) {
	r := newRig(t)
	k := override.Key{Service: "myservice", Endpoint: "127.0.0.1:8081"}
	r.registry.waited = func() {
		r.registry.waited = nil
		_, _, err := r.store.Edit(override.Edit{Key: k, Change: func(override.Override, bool) (override.Override, error) {
			return override.Override{Revoked: true}, nil
		}})
		if err != nil {
			t.Error(err)
		}
	}
	got := r.must(200, "PATCH", "/edsservice/myservice/hosts/127.0.0.1:8081?wait=acked", `{"state":"drain"}`)
	if !strings.Contains(got.body, `"acked":false`) || !strings.Contains(got.body, "another override has replaced this one") || len(r.asked) != 0 {
		t.Errorf("it answers %s", got.body)
	}
}

func TestWaitIsChecked(t *testing.T) {
	r := newRig(t)
	for query, want := range map[string]string{
		"wait=yes":                     `wait is \"yes\": want acked`,
		"timeout=5s":                   `wait is \"\": want acked`,
		"wait=acked&timeout=0s":        "at most 10m0s",
		"wait=acked&timeout=601s":      "at most 10m0s",
		"wait=acked&timeout=soon":      "want a duration such as 10s",
		"wait=acked&dry_run=true":      "want one",
		"wait=acked&wait=acked":        "given twice",
		"wait=acked&timeout=5s&dry=no": "unknown parameter",
	} {
		if got := r.must(400, "PATCH", "/edsservice/myservice/hosts/127.0.0.1:8081?"+query, `{"state":"drain"}`); !strings.Contains(got.body, want) {
			t.Errorf("%s: %s", query, got.body)
		}
	}
	if list, _ := r.store.Active(); len(list) != 0 {
		t.Errorf("something was written: %+v", list)
	}
}
