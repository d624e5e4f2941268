package registration

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// stopsOnlyOnSIGINT is like PostgreSQL with an idle client: SIGTERM does not make it exit.
const stopsOnlyOnSIGINT = `import http.server, signal, sys
signal.signal(signal.SIGTERM, signal.SIG_IGN)
try:
    http.server.test(http.server.SimpleHTTPRequestHandler, port=int(sys.argv[1]), bind="127.0.0.1")
finally:
    print("clean shutdown", flush=True)
`

func TestProgramGetsItsStopSignalAfterTheDrain(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	dir, port := h.WritePythonApp()
	must.NoError(t, os.WriteFile(filepath.Join(dir, "db.py"), []byte(stopsOnlyOnSIGINT), 0o600))
	p := h.StartRollcall(dir, "run", "--service", "db", "--port", port, "--stop-signal", "SIGINT", "--shutdown-timeout", "1h",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "db.py", port)
	h.AwaitHealthyCount("db", 1)

	must.NoError(t, p.Signal(syscall.SIGTERM))
	must.NoError(t, p.Wait(harness.Context(t)))
	if before, _, isClean := strings.Cut(p.Log(), "clean shutdown"); !isClean || !strings.Contains(before, "drained") {
		t.Errorf("want a drain and then a clean shutdown:\n%s", p.Log())
	}
}
