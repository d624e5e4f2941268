package upgrade

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestReleaseServerWithoutNotificationsIsNotedAlongsideAnOlderServer(t *testing.T) {
	harness.Parallel(t)
	const note = ": this server sends no notifications"
	path := filepath.Join(t.TempDir(), "notify.yaml")
	must.NoError(t, os.WriteFile(path, []byte("webhook: "+harness.NewWebhook(t).URL), 0o600))
	release := harness.LastRelease(t)
	h := harness.New(t)
	h.Binary = release
	p := h.PairWith(harness.FreeAddresses(t), "--notify", path)
	expectSetupHasNotifications := func() {
		t.Helper()
		setup := must.Get(p.APIs[1].Expect(harness.Context(t), http.StatusOK, http.MethodGet, "/setup", ""))(t)
		harness.AssertContains(t, setup, `"notifications":true`)
	}

	p.Binary = harness.Binary
	p.Restart(1, syscall.SIGTERM)
	p.AwaitEachOther()
	for i := range p.APIs {
		if out := p.AwaitCommandAt(i, 0, "status", "all is well"); strings.Contains(out, "notif") {
			t.Errorf("both servers have notifications, but server %d says:\n%s", i, out)
		}
	}
	expectSetupHasNotifications()

	p.Args[1] = []string{"--join", p.At[0].Gossip}
	p.Restart(1, syscall.SIGTERM)
	for i := range p.APIs {
		out := p.AwaitCommandAt(i, 0, "status", "all is well", p.At[1].Gossip+note)
		if strings.Contains(out, p.At[0].Gossip+note) {
			t.Errorf("server %d has a note about the server with notifications:\n%s", i, out)
		}
	}
	expectSetupHasNotifications()
}
