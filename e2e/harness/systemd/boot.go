// Package systemd gives a test machines that boot a real systemd. It needs root.
package systemd

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// Reserve waits until no other test has reserved systemd. Other tests wait from then on, so build what you need first.
// Each machine has its own cgroup, so a test that mostly waits, on a network of its own, may do without.
func Reserve(t *testing.T) {
	t.Helper()
	prereq.Program(t, "systemctl", "systemd")
	prereq.Root(t, "boot systemd in namespaces")
	harness.Acquire(t, "systemd")
}

// Boot starts a machine that has no rollcall. Most tests call [Reserve] first. The options need no Dir.
func Boot(t *testing.T, options systemdhost.Options) *systemdhost.Machine {
	t.Helper()
	options.Dir = t.TempDir()
	m := must.Get(systemdhost.Boot(harness.Context(t), options))(t)
	t.Cleanup(func() {
		if !t.Failed() {
			m.Kill()
			return
		}
		// t.Context is cancelled before cleanup functions run, so it cannot be used here.
		ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
		defer cancel()
		journal, err := m.Run(ctx, "journalctl", "--no-pager", "-n", "100")
		t.Logf("the machine's journal (error: %v):\n%s\nits console:\n%s", err, journal, m.Kill())
	})
	return m
}

// ShutDown has systemd stop all units in their order, and waits until it has exited. The machine's Reboot starts it again.
func ShutDown(t *testing.T, m *systemdhost.Machine) {
	t.Helper()
	must.Get(m.Run(harness.Context(t), "systemctl", "--no-block", "exit"))(t)
	must.NoError(t, localfleet.Eventually(harness.ContextFor(t, 3*harness.Timeout), func(context.Context) error {
		// The first process of a PID namespace becomes a zombie only after all the others are gone.
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.PID()))
		if err == nil && !strings.Contains(string(status), "(zombie)") {
			return fmt.Errorf("systemd still runs as process %d", m.PID())
		}
		return err
	}))
}
