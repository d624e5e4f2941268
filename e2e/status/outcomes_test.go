package status

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestEachServerCountsWhatCallersGotOnce(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	app := startApp(p.Fleet, behaveAsAsked)
	for _, service := range []string{p.Service, "slow", "cache"} {
		addService(p.Fleet, service, app)
	}
	addService(p.Fleet, "refusing", localfleet.LoopbackAddr(harness.FreePort(t)))
	p.Rollcall("protocol", p.Service, "h2") // A static bootstrap keeps HTTP/1.1, so the test covers both.
	p.AwaitServed("refusing", 1)

	// The machine has two Envoys with the same node ID. The second is the oldest version, and has a static bootstrap.
	servers := "--server=" + p.At[0].HTTP + "," + p.At[1].HTTP
	socket := "--reload-socket=" + filepath.Join(harness.SocketDir(t), "reload")
	tcp := localfleet.LoopbackAddr(harness.FreePort(t))
	p.AddDynamicEnvoy(envoy.DeltaADS, servers, socket, "--tcp", tcp+"=cache")
	oldest := "--envoy=" + harness.FetchOldestEnvoy(t)
	second := p.AddExtraEnvoy(p.At[1], envoy.GRPC, servers, oldest, "--service", "slow")

	must.NoError(t, testfleet.NewClient(tcp, false).Get(harness.Context(t)).Err)
	callAtOnce(p.Fleet, 4, "refusing", "/", http.StatusServiceUnavailable)
	callAtOnce(second.Fleet, 3, "slow", "/slow", http.StatusOK)
	for _, through := range []*harness.Fleet{p.Fleet, second.Fleet} {
		callAtOnce(through, 10, p.Service, "/", http.StatusOK)
		callAtOnce(through, 2, p.Service, "/error", http.StatusInternalServerError)
		callAtOnce(through, 1, p.Service, "/reset", http.StatusServiceUnavailable) // Envoy tries it four times.
		callAtOnce(through, 2, p.Service, "/hang", 0)
	}
	for _, server := range p.At {
		awaitCallers(p.Fleet, server, p.Service, hasCounts(30, 6, 4))
		awaitCallers(p.Fleet, server, p.Service, func(c client.Callers) bool { return c.MedianMillis > 0 })
		awaitCallers(p.Fleet, server, "refusing", hasCounts(4, 4, 0))
		awaitCallers(p.Fleet, server, "slow", func(c client.Callers) bool { return c.MedianMillis > 250 && c.P95Millis < 5000 })
	}
	// The rate depends on how long the server has been running.
	row := regexp.MustCompile(p.Service + ` +merge +1 of 1 +2 +(30|~\d+|-) +6 +4 `)
	if out := p.AwaitWords(" 6 4 ", "services"); !row.MatchString(out) {
		t.Errorf("the services are:\n%s", out)
	}
	p.AwaitWords("cache merge 1 of 1 1 - - - - -", "services")

	// The WebSocket keeps the old generation running and reporting alongside the new one.
	oldGeneration := p.OpenWebSocket("slow")
	p.Restart(1, syscall.SIGKILL)
	p.AwaitEachOther()
	if code, output := harness.Rollcall(t, "envoy", "reload", socket); code != 0 {
		t.Fatalf("the reload failed: %s", output)
	}
	must.NoError(t, syscall.Kill(second.PID, syscall.SIGKILL))
	second = p.AddExtraEnvoy(p.At[1], envoy.GRPC, servers, oldest)
	callAtOnce(p.Fleet, 5, p.Service, "/", http.StatusOK)
	callAtOnce(second.Fleet, 2, p.Service, "/", http.StatusOK)
	awaitRequestsMetric(p, 0, "slow", 3+1)
	awaitRequestsMetric(p, 0, p.Service, 30+7)
	awaitRequestsMetric(p, 1, p.Service, 7)
	must.NoError(t, oldGeneration.SetDeadline(time.Now().Add(harness.Timeout)))
	must.NoError(t, oldGeneration.Ping())
}

func awaitRequestsMetric(p *harness.Pair, server int, service string, requests int) {
	p.T.Helper()
	series := fmt.Sprintf("rollcall_caller_requests_total{service=%q} ", service)
	p.Eventually(series, func(ctx context.Context) error {
		metrics, err := p.APIs[server].Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
		_, rest, _ := strings.Cut(metrics, series)
		value, _, _ := strings.Cut(rest, "\n")
		if err == nil && value != fmt.Sprint(requests) {
			err = fmt.Errorf("server %d has %q, want %d", server, value, requests)
		}
		return err
	})
}
