package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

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
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.dynamicEnvoy(envoy.DeltaADS)
	dir, port := h.pythonApp()
	must(t, 0, os.WriteFile(filepath.Join(dir, "db.py"), []byte(stopsOnlyOnSIGINT), 0o600))
	p := h.command(dir, "run", "--service", "db", "--port", port, "--stop-signal", "SIGINT", "--shutdown-timeout", "1h",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "db.py", port)
	h.awaitHealthyCount("db", 1)

	must(t, 0, p.Signal(syscall.SIGTERM))
	must(t, 0, p.Wait(testContext(t, waitTimeout)))
	if before, _, isClean := strings.Cut(p.Log(), "clean shutdown"); !isClean || !strings.Contains(before, "drained") {
		t.Errorf("want a drain and then a clean shutdown:\n%s", p.Log())
	}
}
