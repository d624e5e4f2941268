package upgrade

import (
	"bytes"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// startStatusApp starts an application that answers with the returned status, which is 200 at first. Its home page
// is slower than the timeout of every check except http.
func startStatusApp(t *testing.T) (port int, status *atomic.Int32) {
	status = new(atomic.Int32)
	status.Store(http.StatusOK)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			time.Sleep(600 * time.Millisecond)
		}
		w.WriteHeader(int(status.Load()))
	}))
	t.Cleanup(app.Close)
	return app.Listener.Addr().(*net.TCPAddr).Port, status
}

// The agent is connected to the first server, so the second learns of the result by replication.
func TestLastResultOfAContainerReachesServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		agent := f.StartAgent(harness.Binary)
		f.StartServer(1, second)
		port, status := startStatusApp(t)
		status.Store(http.StatusUnauthorized)
		// Any running process can stand for the container's.
		agent.Engine.Add(f.Service, &localfleet.Upstream{Process: agent.Process, Port: port}, "rollcall.health", "http")
		f.AwaitServed(f.Service, 1)

		status.Store(http.StatusBadGateway)
		const want = "unhealthy (last check: status 502 Bad Gateway)"
		for _, api := range f.APIs {
			f.Eventually("the server gives the cause", harness.Responds(api, "/edsservice/"+f.Service, want))
		}
		status.Store(http.StatusOK)
		f.AwaitServed(f.Service, 1)
	})
}

func TestReleaseLastResultOfASignedMemberIsShownByServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	const want = "it reports that it is unhealthy (last check: status 429 Too Many Requests)"
	for name, server := range map[string]string{"the current build": harness.Binary, "the last release": harness.LastRelease(t)} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h, dir := harness.New(t), t.TempDir()
			var public bytes.Buffer
			keygen := exec.CommandContext(harness.Context(t), harness.Binary, "keygen", "service", h.Service)
			keygen.Stderr = &public
			must.NoError(t, os.WriteFile(filepath.Join(dir, "private"), must.Get(keygen.Output())(t), 0o600))
			must.NoError(t, os.WriteFile(filepath.Join(dir, "public"), public.Bytes(), 0o600))
			h.Binary = server
			h.AddEDS("--service-keys", filepath.Join(dir, "public"))
			h.Binary = harness.Binary
			port, status := startStatusApp(t)
			addr := localfleet.LoopbackAddr(port)
			h.StartRollcall(dir, "register", "--service", h.Service, "--address", addr, "--health", "/healthz",
				"--compress", "--service-key", "private", "--join", h.Addresses.Gossip, "--fleet", h.Pool)
			h.AwaitServedCount(h.Service, 1)

			status.Store(http.StatusTooManyRequests)
			h.AwaitWords(want, "why", h.Service, addr)
			h.AwaitWords(want, "hosts", h.Service)
			status.Store(http.StatusOK)
			h.AwaitServedCount(h.Service, 1)
		})
	}
}
