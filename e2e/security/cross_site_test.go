package security

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// requestFromOtherSite sends a request as a browser does for a hostile page, and returns the status.
func requestFromOtherSite(h *harness.Fleet, method, path, body, host string, headers map[string]string) int {
	h.T.Helper()
	req := must.Get(http.NewRequestWithContext(harness.Context(h.T), method, "http://"+h.Addresses.HTTP+path, strings.NewReader(body)))(h.T)
	req.Header.Set("Content-Type", "application/json")
	if host != "" {
		req.Host = host
	}
	for k, v := range headers {
		req.Header.Set(k, v)
	}
	resp := must.Get(http.DefaultClient.Do(req))(h.T)
	_, _ = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	return resp.StatusCode
}

func TestCrossSiteRequestsChangeNothing(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.REST, "--no-retries") // polls the same port, with the name of its cluster as Host
	one := h.AddUpstream()
	h.AwaitUpstreams(one)

	// If Envoy starts slowly, rollcall envoy run diagnoses the server with a request that has no host.
	const refusedHost = `rollcall_refused_total{reason="http_host"}`
	before := must.Get(harness.Metric(harness.Context(t), h.API, refusedHost))(t)

	load := h.StartLoad()
	path, body := "/edsservice/"+h.Service, localfleet.HostList(9)
	for _, c := range []struct {
		method, path, host string
		headers            map[string]string
		want               int
	}{
		{"PUT", path, "", map[string]string{"Sec-Fetch-Site": "cross-site"}, http.StatusForbidden},
		{"PUT", path, "", map[string]string{"Sec-Fetch-Site": "same-site"}, http.StatusForbidden},
		{"POST", path, "", map[string]string{"Origin": "http://evil.example"}, http.StatusForbidden},
		{"DELETE", path, "", map[string]string{"Origin": "null"}, http.StatusForbidden},
		{"PUT", path, "evil.example", map[string]string{"Origin": "http://evil.example", "Sec-Fetch-Site": "same-origin"}, http.StatusMisdirectedRequest},
		{"PUT", path, "127.0.0.1.evil.example:8080", nil, http.StatusMisdirectedRequest},
		{"GET", "/members", "evil.example", nil, http.StatusMisdirectedRequest},
		{"GET", "/v1/registration/" + h.Service, "evil.example", map[string]string{"Origin": "http://evil.example"}, http.StatusMisdirectedRequest},
		{"GET", "/v1/registration/" + h.Service, "rollcall_eds", nil, http.StatusOK}, // as Envoy sends it
	} {
		if got := requestFromOtherSite(h, c.method, c.path, body, c.host, c.headers); got != c.want {
			t.Errorf("%s %s at %q with %v: status %d, want %d", c.method, c.path, c.host, c.headers, got, c.want)
		}
	}
	if s := must.Get(h.API.Service(harness.Context(t), h.Service))(t); s.Mode != "auto" || len(s.Hosts) != 1 {
		t.Errorf("the service is changed: %+v", s)
	}
	for _, line := range []string{`rollcall_refused_total{reason="http_cross_origin"} 4`, fmt.Sprint(refusedHost, " ", before+4)} {
		h.Eventually("what was refused is counted", func(ctx context.Context) error {
			metrics, err := h.API.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
			if err == nil && !strings.Contains(metrics, line+"\n") {
				err = fmt.Errorf("the metrics do not have %s", line)
			}
			return err
		})
	}
	two := h.AddUpstream()
	h.AwaitUpstreams(one, two) // Envoy still gets answers
	h.AssertNoFailures(load)
}
