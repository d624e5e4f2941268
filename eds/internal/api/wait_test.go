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
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestEndpointChangeCanWaitForXDSClientsToAckIt(t *testing.T) {
	r := newRigWithThreeEndpoints(t)
	check := r.openAPIChecker()
	const drain, host, wait = `{"state":"drain"}`, "/edsservice/myservice/hosts/127.0.0.1:8082", "wait=acked"
	for _, tt := range []struct {
		status             int
		method, path, body string
		in, out            string // the ports that the write waits to have served and not served
	}{
		{200, "PATCH", host + "?", drain, "", "8082"},
		{200, "PATCH", host + "?timeout=30s&", drain, "", "8082"}, // A repeat changes nothing, but a client may still be behind.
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
			if behind != nil && tt.method != "PATCH" && tt.method != "PUT" { // POST and DELETE cannot be repeated.
				continue
			}
			r.ackQueries, r.behind = nil, behind
			step := apiCall{tt.status, tt.method, tt.path + wait, tt.body}
			got := r.must(step.status, step.method, step.path, step.body)
			var response struct {
				Acked  *bool
				Behind []string
				Served int
			}
			if err := json.Unmarshal([]byte(got.body), &response); err != nil || response.Acked == nil || *response.Acked != (behind == nil) || !slices.Equal(response.Behind, behind) {
				t.Errorf("%s %s returns %s, want the result of the wait", step.method, step.path, got.body)
			}
			if len(r.ackQueries) != 1 || (portsOf(r.ackQueries[0].Served) != tt.in && behind == nil) || (portsOf(r.ackQueries[0].NotServed) != tt.out && behind == nil) || len(r.ackQueries[0].Overrides) == 0 {
				t.Fatalf("%s %s %s waits for %+v, want in %q, out %q",
					step.method, step.path, tt.body, r.ackQueries, tt.in, tt.out)
			}
			for id, stamp := range r.ackQueries[0].Overrides {
				if now, _ := r.store.StampOf(id); now != stamp || stamp.IsZero() {
					t.Errorf("%s %s waits for stamp %s of %s, want %s", step.method, step.path, stamp, id, now)
				}
			}
		}
	}
	r.behind = []string{"edge-7", "EDS server x: no answer"}
	check(apiCall{200, "PATCH", host + "?" + wait, drain})
	check(apiCall{200, "DELETE", host + "?" + wait, ""})
	check(apiCall{200, "PUT", "/edsservice/myservice?" + wait, payload})
}

func TestRouteChangeCanWaitForXDSClientsToAckIt(t *testing.T) {
	r := newRig(t)
	check, id := r.openAPIChecker(), override.Key{Route: "shop/api"}.ID()
	for i, step := range []apiCall{
		{200, "PUT", "/routes/Shop?prefix=/api&wait=acked", `{"service":"myservice"}`},
		{200, "DELETE", "/routes/shop?prefix=/api&wait=acked", ""},
		{200, "PUT", "/routes/shop?prefix=/api&wait=acked", `{"service":"myservice"}`},
		{200, "DELETE", "/overrides/" + id + "?wait=acked", ""},
	} {
		if r.behind = nil; i%2 == 1 {
			r.behind = []string{"edge-7"}
		}
		check(step)
		q := r.ackQueries[i]
		if now, _ := r.store.StampOf(id); q.Route != "shop/api" || q.Service != "" || q.Overrides[id] != now || now.IsZero() {
			t.Errorf("%s %s waits for %+v, want the current override of the route shop/api", step.method, step.path, q)
		}
	}
	if got := r.must(200, "PUT", "/routes/shop?wait=acked", `{"service":"myservice"}`).body; !strings.Contains(got, `"clients":{"have":2,"of":3},"acked":false,"acked_by":2,"behind":["edge-7"]`) {
		t.Errorf("the response is %s, want 2 of 3 acknowledgements and edge-7 behind", got)
	}
}

// Endpoints stay as they are, but Envoys receive another cluster.
func TestChangingTheServiceProtocolCanWaitForCDSAcks(t *testing.T) {
	r := newRig(t)
	r.must(200, "PATCH", "/edsservice/myservice?wait=acked", `{"protocol":"h2"}`)
	if q := r.ackQueries[0]; !q.Cluster || q.Service != "myservice" || len(q.Served)+len(q.NotServed) > 0 {
		t.Errorf("the write waits for %+v, want the cluster of myservice and no endpoints", q)
	}
}

func TestChangingAServiceSettingWaitsForEDSAcksOnlyIfItAffectsEndpoints(t *testing.T) {
	r := newRigWithThreeEndpoints(t)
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
		r.ackQueries = nil
		r.must(200, "PATCH", "/edsservice/myservice?wait=acked", tt.patch)
		if q := r.ackQueries[0]; !q.Cluster || portsOf(q.Served) != tt.ports || len(q.NotServed) > 0 {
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

// The wait covers only the process in the path, because another process may be served at the same
// address.
func TestDrainingByUUIDWaitsOnlyForTheSelectedProcessToBeRemoved(t *testing.T) {
	r := newRig(t)
	r.must(200, "PATCH", hostByID+"?wait=acked", `{"state":"drain"}`)
	r.must(200, "PATCH", "/edsservice/myservice/hosts/127.0.0.1:8081?wait=acked", `{"state":"drain"}`)
	if r.ackQueries[0].Process != memberID || r.ackQueries[1].Process != uuid.Nil {
		t.Errorf("the writes wait for the processes %s and %s, want the member's UUID and the nil UUID",
			r.ackQueries[0].Process, r.ackQueries[1].Process)
	}
}

// Clients may still have the address of a process that the server has forgotten since the write.
func TestDrainingByUUIDWaitsForTheAddressOfAProcessThatHasDisappeared(t *testing.T) {
	r := newRigWithThreeEndpoints(t)
	r.registry.waited = func() {
		if active, _ := r.store.Active(); len(active) > 0 {
			r.registry.members = slices.DeleteFunc(r.registry.members, func(m *fleet.Member) bool { return m.ID == memberID })
		}
	}
	r.must(200, "PATCH", hostByID+"?wait=acked", `{"state":"drain"}`)
	if _, isKnown := r.registry.Snapshot().Member(memberID); isKnown {
		t.Fatal("the server still knows the process")
	}
	if q := r.ackQueries[0]; portsOf(q.NotServed) != "8081" || len(q.Served) > 0 {
		t.Errorf("the drain waits for %+v, want only the removal of port 8081", q)
	}
}

// A drain that another operator undoes at once must not be reported as acknowledged, because a script
// would then stop the process.
func TestDrainIsReportedAsUnackedIfItIsUndoneWhileAwaitingAcks(t *testing.T) {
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
	if !strings.Contains(got.body, `"acked":false`) || !strings.Contains(got.body, "another override has replaced this one") || len(r.ackQueries) != 0 {
		t.Errorf("the response is %s, want acked=false because the override was replaced", got.body)
	}
}

func TestInvalidParametersForAwaitingAcksAreRejected(t *testing.T) {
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
			t.Errorf("%s: the response %s lacks the expected explanation", query, got.body)
		}
	}
	if list, _ := r.store.Active(); len(list) != 0 {
		t.Errorf("the active overrides are %+v, want none", list)
	}
}
