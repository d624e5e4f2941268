// Package packaging tests what packages contain besides programs.
package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// The exposure is what systemd-analyze prints, times ten.
func TestUnitsAreHardened(t *testing.T) {
	prereq.Program(t, "systemd-analyze", "systemd")
	dir := t.TempDir()
	for from, to := range map[string]string{
		"rollcall-eds.service":   "rollcall-eds.service",
		"rollcall-agent.service": "rollcall-agent.service",
		"rollcall-envoy.service": "rollcall-envoy.service",
		"rollcall-calls.service": "rollcall-calls.service",
		"rollcall-renew.service": "rollcall-renew.service",
		"rollcall@.service":      "rollcall@.service",
		"strict.conf":            "rollcall@.service.d/strict.conf",
	} {
		text, err := os.ReadFile(filepath.Join("systemd", from))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, to)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, to), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, unit := range []string{"rollcall-eds.service", "rollcall-agent.service", "rollcall-envoy.service",
		"rollcall-calls.service", "rollcall-renew.service", "rollcall@.service"} {
		out, err := exec.Command("systemd-analyze", "security", "--offline=yes", "--no-pager", "--threshold=25", filepath.Join(dir, unit)).CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v (Debian: systemd)\n%s", unit, err, out)
		}
	}
}

func TestOnlyTheEnvoyUnitsMayBorrowSockets(t *testing.T) {
	units, err := filepath.Glob("systemd/*.service")
	if err != nil {
		t.Fatal(err)
	}
	var allowed []string
	for _, unit := range append(units, "systemd/strict.conf") {
		text, err := os.ReadFile(unit)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if strings.HasPrefix(line, "SystemCallFilter=") && strings.Contains(line, "pidfd_getfd") {
				allowed = append(allowed, filepath.Base(unit))
			}
		}
	}
	if got := strings.Join(allowed, " "); got != "rollcall-calls.service rollcall-envoy.service" {
		t.Errorf("pidfd_getfd is allowed in %q", got)
	}
}
