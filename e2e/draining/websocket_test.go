package draining

import (
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func addEchoUpstream(h *harness.Fleet, shutdown time.Duration) *localfleet.Process {
	h.T.Helper()
	p := h.StartEchoUpstream(shutdown)
	h.AwaitResponse(http.StatusOK, "plain")
	return p
}

func openWebSocket(h *harness.Fleet) harness.WebSocket {
	h.T.Helper()
	return h.OpenWebSocket("x")
}

// upgradingEnvoy starts an Envoy that passes websockets on.
func upgradingEnvoy(h *harness.Fleet) {
	h.T.Helper()
	boot := h.Bootstrap("grpc", "--no-retries")
	listener := boot.Static()["listeners"].([]any)[0].(map[string]any)
	filter := listener["filter_chains"].([]any)[0].(map[string]any)["filters"].([]any)[0].(map[string]any)
	filter["typed_config"].(map[string]any)["upgrade_configs"] = []any{map[string]any{"upgrade_type": "websocket"}}
	h.AddEnvoyWithBootstrap(h.WriteYAML("upgrading.yaml", boot))
}

// SIGTERM does not close connections that end by themselves within the shutdown timeout.
func TestAWebsocketIsWaitedForWhenItsServerStops(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	upgradingEnvoy(h)
	p := addEchoUpstream(h, time.Minute)
	ws := openWebSocket(h)
	must.NoError(t, p.Signal(syscall.SIGTERM))
	h.AwaitResponse(http.StatusServiceUnavailable, "no healthy upstream") // the upstream has drained
	// The WebSocket must keep working for 4 s after the drain.
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if err := ws.Ping(); err != nil {
			t.Fatalf("the websocket is cut off: %v", err)
		}
	}
	select {
	case <-p.Done():
		t.Fatal("the server has ended")
	default:
	}
	must.NoError(t, ws.Close())
	must.NoError(t, p.Wait(harness.Context(t)))
}

func TestWebsocketsAreCutOffAfterTheShutdownTimeout(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	upgradingEnvoy(h)
	p := addEchoUpstream(h, 3*time.Second)
	first, second := openWebSocket(h), openWebSocket(h)
	began := time.Now()
	must.NoError(t, p.Signal(syscall.SIGTERM))
	_ = p.Wait(harness.Context(t))
	if took := time.Since(began); took < 3*time.Second || p.ExitCode() != 1 {
		t.Errorf("it ended after %s with %d, want 1 after 3 s", took, p.ExitCode())
	}
	harness.AwaitLog(t, p, "still open 3s after the drain, and cut off: 0 connections with requests, 2 upgraded connections")
	if first.Ping() == nil || second.Ping() == nil {
		t.Error("a websocket is still open")
	}
}
