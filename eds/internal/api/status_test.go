package api

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

func TestStatusResponseIncludesUserIdentityServerIdentityAndCurrentProblems(t *testing.T) {
	r := newRig(t)
	handler := New(r.opts)
	for want, ctx := range map[string]context.Context{
		`"you":{"name":"ann","role":"viewer"}`:      auth.WithIdentity(t.Context(), auth.Identity{Name: "ann", Role: auth.Viewer}),
		`"you":{"name":"claims","role":"operator"}`: t.Context(),
	} {
		req := httptest.NewRequestWithContext(ctx, "GET", "/status", nil)
		req.Header.Set(fleet.ActorHeader, "claims")
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, req)
		if want += `,"server":{"id":"01000000-0000-0000-0000-000000000000","address":"127.0.0.1:8080"},"version":"test","settled":true`; !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s lacks %s", w.Body, want)
		}
	}
	if got := r.must(200, "GET", "/status", "").body; !strings.Contains(got, `{"kind":"silent","text":"EDS server 10.0.0.3:7946 does not respond: it is down or cut off from the network"`) ||
		!strings.Contains(got, `{"kind":"refusing","text":"Envoy envoy-1 rejected an update and is still using its previous configuration: weight is 0"`) {
		t.Errorf("the status is %s, want the unreachable EDS server and the NACK as problems", got)
	}
}

func TestDiagnosisExplainsWhyAnEndpointReceivesNoTraffic(t *testing.T) {
	r := newRig(t)
	departed := upstream()
	departed.ID, departed.Endpoint.Addr, departed.Liveness = uuid.UUID{7}, netip.MustParseAddrPort("127.0.0.1:8082"), fleet.Left
	refused := upstream()
	refused.ID, refused.Endpoint.Addr, refused.Quarantine = uuid.UUID{8}, netip.MustParseAddrPort("127.0.0.1:8083"), "no service key"
	r.registry.members = append(r.registry.members, departed, refused)
	r.must(200, "PATCH", hostByID, `{"state":"drain","reason":"disk"}`)
	for host, want := range map[string]string{
		"127.0.0.1:8081": `"served":false,"state":"healthy","cause":"drained by 127.0.0.1: disk","cause_code":"drained","condition":"out",` +
			`"probe":{"verdict":"good","since":"2026-01-02T03:04:05Z","at":"2026-01-02T03:04:05Z","latency_ms":1.234,"detail":"its last health check passed"},` +
			`"gossip":{"liveness":"alive","since":"2026-01-02T03:04:05Z","address":"127.0.0.1:7946"},"clients":{"have":0,"of":0,"behind":[]},` +
			`"rules":[{"rule":"evidence","result":"it answers"},{"rule":"override","result":"drain by 127.0.0.1: disk"}]}`,
		"127.0.0.1:8082": `"served":false,"state":"left","cause":"it has left"`,
		"127.0.0.1:8083": `"served":false,"state":"refused","cause":"no service key"`,
	} {
		if got := r.must(200, "GET", "/why/myservice/"+host, "").body; !strings.Contains(got, want) {
			t.Errorf("%s: %s\nlacks %s", host, got, want)
		}
	}
	byID, byAddr := r.must(200, "GET", "/why/myservice/"+memberID.String(), "").body, r.must(200, "GET", "/why/myservice/127.0.0.1:8081", "").body
	if byID != byAddr {
		t.Errorf("the response by UUID is %s and by address %s, want them equal", byID, byAddr)
	}
}

func TestEnvoyWithSeveralXDSStreamsIsListedAsOneClient(t *testing.T) {
	r := newRig(t)
	var streams []ledger.Client
	for _, service := range []string{"a", "b", "c"} {
		streams = append(streams, ledger.Client{Node: "edge-1", Peer: "10.0.0.1:1", Services: []ledger.Progress{{Name: service}}})
	}
	streams = append(streams, ledger.Client{Node: "edge-2", Peer: "10.0.0.2:1", Services: []ledger.Progress{{Name: "a"}}})
	r.opts.Clients = func() []ledger.Client { return streams }
	server := httptest.NewServer(New(r.opts))
	defer server.Close()
	r.url = server.URL
	for query, want := range map[string]string{"": "edge-1 edge-2", "?node=edge-2": "edge-2", "?service=b": "edge-1", "?service=a&node=edge-3": ""} {
		var got struct {
			Clients []struct {
				Node    string
				Streams int
			}
		}
		if err := json.Unmarshal([]byte(r.must(200, "GET", "/clients"+query, "").body), &got); err != nil {
			t.Fatal(err)
		}
		var nodes []string
		for _, c := range got.Clients {
			if nodes = append(nodes, c.Node); c.Node == "edge-1" && c.Streams != 3 {
				t.Errorf("edge-1 has %d streams, want 3", c.Streams)
			}
		}
		if strings.Join(nodes, " ") != want {
			t.Errorf("%q: %v, want %s", query, nodes, want)
		}
	}
}

func TestRequestProxiedToAnotherEDSServerKeepsItsPathAndQuery(t *testing.T) {
	r := newRig(t)
	for _, tt := range [][3]string{
		{"GET", "/edsservice/a%20b/hosts/10.0.0.1:80?x=1&y=%2F", "GET /edsservice/a%20b/hosts/10.0.0.1:80?x=1&y=%2F"},
		{"DELETE", "/guards/web", "DELETE /guards/web"},
	} {
		got := r.must(http.StatusOK, tt[0], "/servers/"+otherID.String()+tt[1], "")
		if !strings.Contains(got.body, `{"asked":"`+tt[2]+`","by":"127.0.0.1"}`) || got.header.Get("Link") == "" {
			t.Errorf("%s %v, want %s", got.body, got.header, tt[2])
		}
	}
}

// With rollcall run, only the wrapper is checked, and it responds even while the application hangs.
func TestDiagnosisSaysHealthIsSelfReportedIfAnEndpointHasNoHealthCheck(t *testing.T) {
	r := newRig(t)
	for _, m := range r.registry.members {
		m.Probe.Kind = fleet.ProbeNone
	}
	if got := r.must(200, "GET", "/why/myservice/127.0.0.1:8081", "").body; !strings.Contains(got, `"detail":"its process responds and reports its own health"`) {
		t.Error(got)
	}
}
