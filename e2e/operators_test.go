package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// send sends a request with these headers, and returns the ETag and the body of the answer. The
// test fails unless the status is want.
func (h *harness) send(want int, method, path, body string, headers ...string) (etag, answer string) {
	h.t.Helper()
	req := mustFunc(http.NewRequestWithContext(testContext(h.t, waitTimeout), method, "http://"+h.Addresses.HTTP+path, strings.NewReader(body)))(h.t)
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp := mustFunc(http.DefaultClient.Do(req))(h.t)
	defer resp.Body.Close()
	got := mustFunc(io.ReadAll(resp.Body))(h.t)
	if resp.StatusCode != want {
		h.t.Fatalf("%s %s %s: status %d, want %d: %s", method, path, body, resp.StatusCode, want, got)
	}
	return resp.Header.Get("ETag"), string(got)
}

// override sends a request about the override for a host of the fleet's service, and returns the
// ETag of the answer.
func (h *harness) override(want int, method, host, body string, headers ...string) string {
	h.t.Helper()
	headers = append([]string{"Content-Type", "application/merge-patch+json"}, headers...)
	etag, _ := h.send(want, method, "/edsservice/"+h.Service+"/hosts/"+host, body, headers...)
	return etag
}

func local(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// awaitWeight waits until Envoy has the host on u's port with this weight.
func (h *harness) awaitWeight(u *localfleet.Upstream, weight int) {
	h.t.Helper()
	h.eventually("the weight in envoy", func(ctx context.Context) error {
		var dump struct {
			Clusters []struct {
				Name  string `json:"name"`
				Hosts []struct {
					Weight  int `json:"weight"`
					Address struct {
						Socket struct {
							Port int `json:"port_value"`
						} `json:"socket_address"`
					} `json:"address"`
				} `json:"host_statuses"`
			} `json:"cluster_statuses"`
		}
		if err := localfleet.NewAPI(h.Addresses.Admin).Get(ctx, "/clusters?format=json", &dump); err != nil {
			return err
		}
		for _, c := range dump.Clusters {
			for _, host := range c.Hosts {
				if c.Name == localfleet.Backend && host.Address.Socket.Port == u.Port && host.Weight == weight {
					return nil
				}
			}
		}
		return fmt.Errorf("no host on port %d with weight %d", u.Port, weight)
	})
}

func TestOperatorsOverrideOneHost(t *testing.T) {
	forEachTransport(t, func(h *harness, api envoy.API) {
		h.eds()
		h.envoy(api, "--no-retries")
		a, b := h.upstream(), h.upstream()
		h.awaitUpstreams(a, b)

		load := h.load()
		h.override(200, "PATCH", a.ID, `{"state":"drain","reason":"disk errors"}`)
		h.awaitUpstreams(b)
		h.awaitRemoval(a)
		h.override(200, "PATCH", a.ID, `{"state":"exclude"}`)
		h.override(200, "PATCH", a.ID, `{"load_balancing_weight":7}`)
		h.awaitUpstreams(b)
		h.override(200, "PATCH", a.ID, `{"state":null}`)
		h.awaitUpstreams(a, b)
		h.awaitWeight(a, 7)
		h.override(204, "DELETE", local(a.Port), "") // by its other name
		h.awaitWeight(a, 1)

		h.override(200, "PATCH", local(b.Port), `{"state":"exclude"}`)
		h.awaitUpstreams(a)
		h.override(204, "DELETE", local(b.Port), "")
		h.awaitUpstreams(a, b)
		h.assertNoFailures(load)
	})
}

func TestForcedHostIsAlwaysServed(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.GRPC)
	a, b := h.upstream(), h.upstream()
	h.awaitUpstreams(a, b)
	h.requestService(http.StatusOK, http.MethodPut, `{"hosts":[]}`)
	h.awaitNoUpstreams()
	h.override(200, "PATCH", a.ID, `{"state":"force"}`) // overrides the pin
	h.awaitUpstreams(a)
	h.requestService(http.StatusNoContent, http.MethodDelete, "")
	h.awaitUpstreams(a, b)

	a.Kill() // overrides the proof that it is dead
	h.awaitUpstreams(b)
	has := func(want bool) {
		h.eventually("the dead host in envoy", func(ctx context.Context) error {
			healthy, err := h.Admin.HealthyAddrs(ctx, localfleet.Backend)
			if got := strings.Contains(strings.Join(healthy, " "), local(a.Port)); err == nil && got != want {
				err = fmt.Errorf("envoy uses %q, want %s among them: %v", healthy, local(a.Port), want)
			}
			return err
		})
	}
	has(true)
	h.override(204, "DELETE", a.ID, "")
	has(false)
}

// A request in flight finishes on a host that is drained, or even excluded.
func TestRequestsInFlightFinishOnADrainedHost(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"drain", "exclude"} {
		h := newHarness(t)
		h.eds()
		h.envoy(envoy.GRPC)
		arrived, finish := make(chan struct{}), make(chan struct{})
		slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			arrived <- struct{}{}
			<-finish
			_, _ = io.WriteString(w, "done")
		}))
		t.Cleanup(slow.Close)
		addr := netip.MustParseAddrPort(slow.Listener.Addr().String())
		h.requestService(http.StatusCreated, http.MethodPost, localfleet.HostList(int(addr.Port())))
		h.eventually("envoy has the host", func(ctx context.Context) error {
			healthy, err := h.Admin.HealthyAddrs(ctx, localfleet.Backend)
			if err == nil && len(healthy) != 1 {
				err = fmt.Errorf("envoy uses %q", healthy)
			}
			return err
		})
		answers := make(chan localfleet.Answer, 1)
		go func() { answers <- h.Client.Get(t.Context()) }()
		<-arrived
		h.override(200, "PATCH", addr.String(), fmt.Sprintf(`{"state":%q}`, state))
		h.awaitRemoval(&localfleet.Upstream{Port: int(addr.Port())})
		close(finish)
		if a := <-answers; a.Status != http.StatusOK || a.Body != "done" {
			t.Errorf("%s: the request in flight got %d %q, %v", state, a.Status, a.Body, a.Err)
		}
	}
}

func TestOverrideExpires(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.GRPC)
	a, b := h.upstream(), h.upstream()
	h.awaitUpstreams(a, b)
	began := time.Now()
	h.override(200, "PATCH", a.ID, `{"state":"exclude","expires_in":"8s"}`)
	h.awaitUpstreams(b)
	h.awaitUpstreams(a, b)
	if took := time.Since(began); took < 8*time.Second {
		t.Errorf("it ended after %s", took)
	}
	h.override(404, "DELETE", a.ID, "")
	if body := h.request(200, "GET", "/audit?since=1m", ""); !strings.Contains(body, `"action":"expired"`) {
		t.Errorf("the audit has %s", body)
	}
}

func TestOverrideWaitsForItsAddress(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.GRPC)
	b := h.upstream()
	h.awaitUpstreams(b)
	port := mustFunc(localfleet.FreePort())(t)
	h.override(200, "PATCH", local(port), `{"state":"drain","reason":"not yet"}`)
	c := mustFunc(h.Upstream(testContext(t, waitTimeout), port))(t)
	h.awaitListed(b, c)
	h.awaitUpstreams(b)
	h.override(204, "DELETE", local(port), "")
	h.awaitUpstreams(b, c)
}

func TestSecondOfTwoOperatorsLearnsOfTheFirst(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.GRPC)
	a, b := h.upstream(), h.upstream()
	h.awaitUpstreams(a, b)
	read := h.override(200, "GET", a.ID, "")
	h.override(200, "PATCH", a.ID, `{"state":"drain"}`, "If-Match", read, "X-Rollcall-Actor", "ann")
	h.override(412, "PATCH", a.ID, `{"state":"force"}`, "If-Match", read, "X-Rollcall-Actor", "bob")
	h.awaitUpstreams(b)
	if body := h.request(200, "GET", "/overrides?service="+h.Service, ""); !strings.Contains(body, `"actor":"ann"`) {
		t.Errorf("in force: %s", body)
	}
	h.override(204, "DELETE", a.ID, "", "If-Match", "*")
	h.awaitUpstreams(a, b)
}
