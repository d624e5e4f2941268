package consul

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// exampleConfig returns a file of examples/consul, for the EDS server of h.
func exampleConfig(h *harness.Fleet, name string) string {
	h.T.Helper()
	return strings.ReplaceAll(string(harness.ReadFile(h.T, "examples/consul/"+name)), "127.0.0.1:8080", h.Addresses.HTTP)
}

// Debian's Prometheus is built without Consul.
func TestReleasePrometheusReadsTheCatalog(t *testing.T) {
	harness.Parallel(t)
	prometheus := harness.FetchCondaBinary(t, "prometheus")
	h := harness.New(t)
	h.AddEDS("--consul")
	first, second := h.AddUpstream(), h.AddUpstream()
	shows := h.StartPrometheus(harness.FreePort(t), prometheus, exampleConfig(h, "prometheus.yaml"))
	one, two := localfleet.LoopbackAddr(first.Port)+" "+h.Service, localfleet.LoopbackAddr(second.Port)+" "+h.Service
	shows(one+" passing", two+" passing")
	killed := time.Now()
	first.Kill()
	shows(one+" critical", two+" passing")
	t.Logf("Prometheus knows of a death after %v", time.Since(killed).Round(time.Millisecond))
}

func TestReleaseTraefikRoutesByTheCatalog(t *testing.T) {
	harness.Parallel(t)
	traefik := harness.FetchCondaBinary(t, "traefik")
	h := harness.New(t)
	h.AddEDS("--consul")
	claim := "traefik.http.routers.claim."
	h.AddUpstream("--service", "other", "--tag", claim+"rule=Host(`"+h.Service+"`)", "--tag", claim+"priority=1000")
	first, second := h.AddUpstream(), h.AddUpstream()
	address := localfleet.LoopbackAddr(harness.FreePort(t))
	h.StartConfigured(traefik, strings.ReplaceAll(exampleConfig(h, "traefik.yaml"), "127.0.0.1:8000", address), "--configFile=FILE")
	client := testfleet.NewClient(address, true).WithHost(h.Service)
	t.Cleanup(client.Close)
	answer := func(ids ...string) {
		t.Helper()
		h.Eventually(fmt.Sprintf("%d endpoints answer through Traefik", len(ids)), func(ctx context.Context) error { return client.ExpectIDs(ctx, ids...) })
	}
	answer(first.ID, second.ID)
	killed := time.Now()
	first.Kill()
	answer(second.ID)
	t.Logf("Traefik sends no request to a dead endpoint after %v", time.Since(killed).Round(time.Millisecond))
}

// A thousand queries wait for a change, and cost an EDS server little.
func TestReleaseServerHoldsAThousandBlockingQueries(t *testing.T) {
	harness.Parallel(t)
	const queries = 1000
	h := harness.New(t)
	eds, first := h.AddEDS("--consul", "--max-connections", "2000"), h.AddUpstream()
	url := "http://" + h.Addresses.HTTP + "/v1/health/service/" + h.Service
	var index string
	h.Eventually("the endpoint is served", func(ctx context.Context) error {
		body, next, err := query(ctx, url)
		if index = next; err == nil && !strings.Contains(body, first.ID) {
			err = fmt.Errorf("the answer is %s", body)
		}
		return err
	})
	before := harness.ResidentKB(t, eds.PID())
	answered := make(chan error, queries)
	ctx := harness.ContextFor(t, 3*time.Minute)
	for range queries {
		go func() {
			body, has, err := "passing", index, error(nil)
			for err == nil && strings.Contains(body, "passing") {
				body, has, err = query(ctx, url+"?wait=10m&index="+has)
			}
			answered <- err
		}()
	}
	h.Eventually("all queries wait", func(ctx context.Context) error {
		metrics, err := h.API.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
		if err == nil && !strings.Contains(metrics, fmt.Sprintf("rollcall_blocking_queries %d\n", queries)) {
			err = errors.New("some do not")
		}
		return err
	})
	cost := harness.ResidentKB(t, eds.PID()) - before
	t.Logf("%d waiting queries cost %d KB", queries, cost)
	if cost > 40_000 {
		t.Errorf("%d waiting queries cost %d KB, want 40,000 at most", queries, cost)
	}
	changed := time.Now()
	must.NoError(t, first.Signal(syscall.SIGTERM))
	for range queries {
		must.NoError(t, <-answered)
	}
	t.Logf("all are answered %v after a change", time.Since(changed).Round(time.Millisecond))
}

// query returns an answer with its index.
func query(ctx context.Context, url string) (body, index string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return string(b), resp.Header.Get("X-Consul-Index"), err
}
