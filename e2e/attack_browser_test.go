package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// browses sends a request as a browser does for a hostile page, and returns the status.
func (h *harness) browses(method, path, body, host string, headers map[string]string) int {
	h.t.Helper()
	req := mustFunc(http.NewRequestWithContext(testContext(h.t, waitTimeout), method, "http://"+h.Addresses.HTTP+path, strings.NewReader(body)))(h.t)
	req.Header.Set("Content-Type", "application/json")
	if host != "" {
		req.Host = host
	}
	for k, v := range headers {
		req.Header.Set(k, v)
	}
	resp := mustFunc(http.DefaultClient.Do(req))(h.t)
	_, _ = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	return resp.StatusCode
}

func TestPagesOfOtherSitesChangeNothing(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.REST, "--no-retries") // polls the same port, with the name of its cluster as Host
	one := h.upstream()
	h.awaitUpstreams(one)

	// If Envoy starts slowly, rollcall envoy run diagnoses the server with a request that has no host.
	const refusedHost = `rollcall_refused_total{reason="http_host"}`
	before := mustFunc(h.metric(testContext(t, waitTimeout), refusedHost))(t)

	load := h.load()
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
		if got := h.browses(c.method, c.path, body, c.host, c.headers); got != c.want {
			t.Errorf("%s %s at %q with %v: status %d, want %d", c.method, c.path, c.host, c.headers, got, c.want)
		}
	}
	if s := mustFunc(h.API.Service(testContext(t, waitTimeout), h.Service))(t); s.Mode != "auto" || len(s.Hosts) != 1 {
		t.Errorf("the service is changed: %+v", s)
	}
	for _, line := range []string{`rollcall_refused_total{reason="http_cross_origin"} 4`, fmt.Sprint(refusedHost, " ", before+4)} {
		h.eventually("what was refused is counted", func(ctx context.Context) error {
			metrics, err := h.API.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
			if err == nil && !strings.Contains(metrics, line+"\n") {
				err = fmt.Errorf("the metrics do not have %s", line)
			}
			return err
		})
	}
	two := h.upstream()
	h.awaitUpstreams(one, two) // Envoy still gets answers
	h.assertNoFailures(load)
}

// awaitEnoughRequests waits until l has made enough requests to show an effect.
func (h *harness) awaitEnoughRequests(l *localfleet.Load) {
	h.t.Helper()
	h.eventually("the load", func(context.Context) error {
		if n := len(l.Answers()); n < 100 {
			return fmt.Errorf("%d answers", n)
		}
		return nil
	})
}
