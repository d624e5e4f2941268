//go:build long

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// sample returns a file of examples/consul, for the EDS server of h.
func (h *harness) sample(name string) string {
	h.t.Helper()
	return strings.ReplaceAll(string(mustFunc(os.ReadFile("../examples/consul/"+name))(h.t)), "127.0.0.1:8080", h.Addresses.HTTP)
}

// fetchCondaBinary returns the path of a program from conda-forge.
func fetchCondaBinary(t *testing.T, name, version string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "../scripts/fetch-program.sh", name, version).Output()
	if err != nil {
		prereq.Missing(t, "this test needs %s %s: install micromamba, which fetches it (%v)", name, version, err)
	}
	return strings.TrimSpace(string(out))
}

// Debian's Prometheus is built without Consul.
func TestLongPrometheusReadsTheCatalog(t *testing.T) {
	t.Parallel()
	prometheus := fetchCondaBinary(t, "prometheus", "2.34.0")
	h := newHarness(t)
	h.eds("--consul")
	first, second := h.upstream(), h.upstream()
	shows := h.prometheusOn(mustFunc(localfleet.FreePort())(t), prometheus, h.sample("prometheus.yaml"))
	one, two := localfleet.LoopbackAddr(first.Port)+" "+h.Service, localfleet.LoopbackAddr(second.Port)+" "+h.Service
	shows(one+" passing", two+" passing")
	killed := time.Now()
	first.Kill()
	shows(one+" critical", two+" passing")
	t.Logf("Prometheus knows of a death after %v", time.Since(killed).Round(time.Millisecond))
}

func TestLongTraefikRoutesByTheCatalog(t *testing.T) {
	t.Parallel()
	traefik := fetchCondaBinary(t, "traefik", "3.7.1")
	h := newHarness(t)
	h.eds("--consul")
	claim := "traefik.http.routers.claim."
	h.upstream("--service", "other", "--tag", claim+"rule=Host(`"+h.Service+"`)", "--tag", claim+"priority=1000")
	first, second := h.upstream(), h.upstream()
	address := localfleet.LoopbackAddr(mustFunc(localfleet.FreePort())(t))
	h.program(traefik, strings.ReplaceAll(h.sample("traefik.yaml"), "127.0.0.1:8000", address), "--configFile=FILE")
	client := localfleet.NewClient(address, true).WithHost(h.Service)
	t.Cleanup(client.Close)
	answer := func(ids ...string) {
		t.Helper()
		h.eventually(fmt.Sprintf("%d endpoints answer through Traefik", len(ids)), func(ctx context.Context) error { return client.ExpectIDs(ctx, ids...) })
	}
	answer(first.ID, second.ID)
	killed := time.Now()
	first.Kill()
	answer(second.ID)
	t.Logf("Traefik sends no request to a dead endpoint after %v", time.Since(killed).Round(time.Millisecond))
}

// A thousand queries wait for a change, and cost an EDS server little.
func TestLongAThousandQueriesWait(t *testing.T) {
	t.Parallel()
	const queries = 1000
	h := newHarness(t)
	eds, first := h.eds("--consul", "--max-connections", "2000"), h.upstream()
	url := "http://" + h.Addresses.HTTP + "/v1/health/service/" + h.Service
	var index string
	h.eventually("the endpoint is served", func(ctx context.Context) error {
		body, next, err := query(ctx, url)
		if index = next; err == nil && !strings.Contains(body, first.ID) {
			err = fmt.Errorf("the answer is %s", body)
		}
		return err
	})
	before := resident(t, eds.PID())
	answered := make(chan error, queries)
	ctx := testContext(t, 3*time.Minute)
	for range queries {
		go func() {
			body, has, err := "passing", index, error(nil)
			for err == nil && strings.Contains(body, "passing") {
				body, has, err = query(ctx, url+"?wait=10m&index="+has)
			}
			answered <- err
		}()
	}
	h.eventually("all queries wait", func(ctx context.Context) error {
		metrics, err := h.API.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
		if err == nil && !strings.Contains(metrics, fmt.Sprintf("rollcall_blocking_queries %d\n", queries)) {
			err = errors.New("some do not")
		}
		return err
	})
	cost := resident(t, eds.PID()) - before
	t.Logf("%d waiting queries cost %d KB", queries, cost)
	if cost > 40_000 {
		t.Errorf("%d waiting queries cost %d KB, want 40,000 at most", queries, cost)
	}
	changed := time.Now()
	must(t, 0, first.Signal(syscall.SIGTERM))
	for range queries {
		must(t, 0, <-answered)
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

// resident returns the memory of a process, in KB.
func resident(t *testing.T, pid int) (kb int) {
	t.Helper()
	for line := range strings.Lines(string(mustFunc(os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)))(t))) {
		if n, _ := fmt.Sscanf(line, "VmRSS: %d kB", &kb); n == 1 {
			return kb
		}
	}
	t.Fatalf("process %d has no VmRSS", pid)
	return 0
}
