package overrides

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestOperatorsOverrideOneHost(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachTransport(t, func(h *harness.Fleet, api envoy.API) {
		h.AddEDS()
		h.AddEnvoy(api, "--no-retries")
		a, b := h.AddUpstream(), h.AddUpstream()
		h.AwaitUpstreams(a, b)

		load := h.StartLoad()
		h.RequestOverride(200, "PATCH", a.ID, `{"state":"drain","reason":"disk errors"}`)
		h.AwaitUpstreams(b)
		h.AwaitRemoval(a)
		h.RequestOverride(200, "PATCH", a.ID, `{"state":"exclude"}`)
		h.RequestOverride(200, "PATCH", a.ID, `{"load_balancing_weight":7}`)
		h.AwaitUpstreams(b)
		h.RequestOverride(200, "PATCH", a.ID, `{"state":null}`)
		h.AwaitUpstreams(a, b)
		h.AwaitWeight(a, 7)
		h.RequestOverride(204, "DELETE", localfleet.LoopbackAddr(a.Port), "") // by its other name
		h.AwaitWeight(a, 1)

		h.RequestOverride(200, "PATCH", localfleet.LoopbackAddr(b.Port), `{"state":"exclude"}`)
		h.AwaitUpstreams(a)
		h.RequestOverride(204, "DELETE", localfleet.LoopbackAddr(b.Port), "")
		h.AwaitUpstreams(a, b)
		h.AssertNoFailures(load)
	})
}

func TestForcedHostIsServedUntilItsProcessDies(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	a, b := h.AddUpstream(), h.AddUpstream()
	h.AwaitUpstreams(a, b)
	h.RequestService(http.StatusOK, http.MethodPut, `{"hosts":[]}`)
	h.AwaitNoUpstreams()
	h.RequestOverride(200, "PATCH", a.ID, `{"state":"force"}`) // overrides the pin
	h.AwaitUpstreams(a)
	h.RequestService(http.StatusNoContent, http.MethodDelete, "")
	h.AwaitUpstreams(a, b)

	a.Kill() // Another program may get its port.
	h.AwaitUpstreams(b)
	h.Eventually("the dead host has left envoy", func(ctx context.Context) error {
		healthy, err := h.Admin.HealthyAddrs(ctx, localfleet.Backend)
		if err == nil && len(healthy) != 1 {
			err = fmt.Errorf("envoy uses %q, want only the live host", healthy)
		}
		return err
	})
	h.RequestOverride(204, "DELETE", a.ID, "")
}

// A request in flight finishes on a host that is drained, or even excluded.
func TestRequestsInFlightFinishOnADrainedHost(t *testing.T) {
	harness.Parallel(t)
	for _, state := range []string{"drain", "exclude"} {
		h := harness.New(t)
		h.AddEDS()
		h.AddEnvoy(envoy.GRPC)
		arrived, finish := make(chan struct{}), make(chan struct{})
		slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			arrived <- struct{}{}
			<-finish
			_, _ = io.WriteString(w, "done")
		}))
		t.Cleanup(slow.Close)
		addr := netip.MustParseAddrPort(slow.Listener.Addr().String())
		h.RequestService(http.StatusCreated, http.MethodPost, localfleet.HostList(int(addr.Port())))
		h.Eventually("envoy has the host", func(ctx context.Context) error {
			healthy, err := h.Admin.HealthyAddrs(ctx, localfleet.Backend)
			if err == nil && len(healthy) != 1 {
				err = fmt.Errorf("envoy uses %q", healthy)
			}
			return err
		})
		answers := make(chan localfleet.Answer, 1)
		go func() { answers <- h.Client.Get(t.Context()) }()
		<-arrived
		h.RequestOverride(200, "PATCH", addr.String(), fmt.Sprintf(`{"state":%q}`, state))
		h.AwaitHealthyCount(localfleet.Backend, 0)
		close(finish)
		if a := <-answers; a.Status != http.StatusOK || a.Body != "done" {
			t.Errorf("%s: the request in flight got %d %q, %v", state, a.Status, a.Body, a.Err)
		}
		h.AwaitRemoval(&localfleet.Upstream{Port: int(addr.Port())})
	}
}

func TestOverrideExpires(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	a, b := h.AddUpstream(), h.AddUpstream()
	h.AwaitUpstreams(a, b)
	began := time.Now()
	h.RequestOverride(200, "PATCH", a.ID, `{"state":"exclude","expires_in":"8s"}`)
	h.AwaitUpstreams(b)
	h.AwaitUpstreams(a, b)
	if took := time.Since(began); took < 8*time.Second {
		t.Errorf("it ended after %s", took)
	}
	h.RequestOverride(404, "DELETE", a.ID, "")
	if body := h.Request(200, "GET", "/audit?since=1m", ""); !strings.Contains(body, `"action":"expired"`) {
		t.Errorf("the audit has %s", body)
	}
}

func TestOverrideWaitsForItsAddress(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	b := h.AddUpstream()
	h.AwaitUpstreams(b)
	port := harness.FreePort(t)
	h.RequestOverride(200, "PATCH", localfleet.LoopbackAddr(port), `{"state":"drain","reason":"not yet"}`)
	c := must.Get(h.Upstream(harness.Context(t), port))(t)
	h.AwaitListed(b, c)
	h.AwaitUpstreams(b)
	h.RequestOverride(204, "DELETE", localfleet.LoopbackAddr(port), "")
	h.AwaitUpstreams(b, c)
}

func TestConflictingWriteOfASecondOperatorIsRefused(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	a, b := h.AddUpstream(), h.AddUpstream()
	h.AwaitUpstreams(a, b)
	read := h.RequestOverride(200, "GET", a.ID, "")
	h.RequestOverride(200, "PATCH", a.ID, `{"state":"drain"}`, "If-Match", read, "X-Rollcall-Actor", "ann")
	h.RequestOverride(412, "PATCH", a.ID, `{"state":"force"}`, "If-Match", read, "X-Rollcall-Actor", "bob")
	h.AwaitUpstreams(b)
	if body := h.Request(200, "GET", "/overrides?service="+h.Service, ""); !strings.Contains(body, `"actor":"ann"`) {
		t.Errorf("in force: %s", body)
	}
	h.RequestOverride(204, "DELETE", a.ID, "", "If-Match", "*")
	h.AwaitUpstreams(a, b)
}
