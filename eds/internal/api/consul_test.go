package api

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// fakeConsulAPI is a Consul API with one client.
type fakeConsulAPI struct{}

func (fakeConsulAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.WriteString(w, "consul "+r.URL.Path)
}

func (fakeConsulAPI) Clients() []ledger.Client {
	return []ledger.Client{{Node: "Prometheus", Transport: ledger.TransportConsul, Peer: "10.0.0.1:1", Connected: start, Seen: start, Services: []ledger.Progress{{Name: "web", Sent: "7", Acked: "7"}}}}
}

func TestConsulAPIIsServedOnlyIfEnabled(t *testing.T) {
	r := newRig(t)
	const path = "/v1/health/service/web"
	r.must(http.StatusNotFound, http.MethodGet, path, "")
	r.opts.Consul = fakeConsulAPI{}
	server := httptest.NewServer(New(r.opts))
	t.Cleanup(server.Close)
	r.url = server.URL
	if got := r.must(http.StatusOK, http.MethodGet, path, ""); got.body != "consul "+path {
		t.Errorf("the response is %s, want the Consul handler's response", got.body)
	}
	r.must(http.StatusNotFound, http.MethodGet, "/v1/%68ealth/service/web", "") // An escaped path would bypass the limits.
	r.openAPIChecker()(apiCall{http.StatusOK, http.MethodGet, "/clients", ""})
	if got := r.must(http.StatusOK, http.MethodGet, "/clients?service=web", ""); !strings.Contains(got.body, `"transport":"consul"`) {
		t.Errorf("GET /clients does not list the Consul client: %s", got.body)
	}
}
