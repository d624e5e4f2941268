package e2e

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// host is a machine with systemd, whose units run the fleet.
type host struct {
	*harness
	*systemdhost.Machine
}

// systemds is held by the test that has a systemd: two that boot beside each other share cgroups.
var systemds sync.Mutex

// newHost boots a machine with rollcall and its units, in this one's network or in its own, as soon as
// no other test has one.
func newHost(t *testing.T, network bool) *host {
	t.Helper()
	prereq.Program(t, "systemctl", "systemd")
	prereq.Root(t, "boot systemd in namespaces")
	systemds.Lock()
	t.Cleanup(systemds.Unlock)
	m, err := systemdhost.Boot(testContext(t, waitTimeout), systemdhost.Options{Dir: t.TempDir(), PrivateNetwork: network})
	h := &host{Machine: must(t, m, err), harness: newHarness(t)}
	t.Cleanup(func() {
		if t.Failed() {
			out, err := h.Machine.Run(context.Background(), "journalctl", "--no-pager", "-n", "100")
			t.Log(out, err)
		}
		if log := h.Machine.Kill(); t.Failed() {
			t.Log(log)
		}
	})
	for _, name := range []string{"rollcall", "rollcall-eds"} {
		h.write("/usr/bin/"+name, 0o755, mustFunc(os.ReadFile(filepath.Join(filepath.Dir(binary), name)))(t))
	}
	for _, name := range []string{"rollcall-eds.service", "rollcall-agent.service", "rollcall@.service"} {
		h.write("/etc/systemd/system/"+name, 0o644, mustFunc(os.ReadFile("../packaging/systemd/"+name))(t))
	}
	h.sh("useradd --system --user-group rollcall; systemctl daemon-reload")
	return h
}

func (h *host) write(path string, mode fs.FileMode, content []byte) {
	h.t.Helper()
	must(h.t, 0, h.Write(testContext(h.t, waitTimeout), path, mode, content))
}

// sh runs a line of a shell on the machine and returns what it prints.
func (h *host) sh(line string) string {
	h.t.Helper()
	out, err := h.Machine.Run(testContext(h.t, waitTimeout), "sh", "-ec", line)
	return strings.TrimSpace(must(h.t, out, err))
}
