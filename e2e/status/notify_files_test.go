package status

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestServerStartsWithUnusableNotificationFilesAndPicksThemUp(t *testing.T) {
	harness.Parallel(t)
	h, hook := harness.New(t), harness.NewWebhook(t)
	dir := filepath.Join(t.TempDir(), "missing")
	path := filepath.Join(dir, "notify.yaml")
	write := func(name, content string) {
		must.NoError(t, os.MkdirAll(dir, 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	server := h.AddEDS("--notify", path)
	awaitMistake := func(effect, cause string) {
		t.Helper()
		h.AwaitOutput(5, []string{effect, cause}, "status")
		h.AwaitLogLine(server, cause)
		check := h.StartRollcall(t.TempDir(), "eds", "--check", "--notify", path)
		harness.AssertContains(t, harness.AwaitExit(t, check, 2), cause)
	}
	subscribeClient(h, h.Addresses.XDS)
	u := h.AddUpstream()
	h.Eventually("it is served", harness.HasServed(h.API, h.Service, true))

	awaitMistake("sends no notifications", "notify.yaml: no such file")
	write("notify.yaml", "webhok_file: hook-url")
	awaitMistake("sends no notifications", "did you mean webhook_file?")
	write("authorization", "Bearer for-the-webhook")
	write("notify.yaml", "webhook_file: hook-url\nauthorization_file: authorization\nheartbeat_file: beat-url\nfor: 1s")
	awaitMistake("sends no notifications", "hook-url: no such file")

	// Alerts do not depend on the heartbeat's file.
	write("hook-url", hook.URL)
	awaitMistake("the heartbeat cannot be sent", "beat-url: no such file")
	u.Kill()
	hook.Await("FIRING RollcallServiceHasNoEndpoint")

	var lastBeat atomic.Value
	monitor := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		lastBeat.Store(r.Method + " " + r.RequestURI + r.Header.Get("Authorization"))
	}))
	defer monitor.Close()
	const pushPath = "/api/push/secret?status=up&msg=OK&ping="
	write("beat-url", monitor.URL+pushPath)
	h.Eventually("the monitor gets a GET without the webhook's credentials", func(context.Context) error {
		if got := lastBeat.Load(); got != "GET "+pushPath {
			return fmt.Errorf("it got %v", got)
		}
		return nil
	})
	h.AddUpstream()
	h.AwaitOutput(0, nil, "status")
}
