package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// wrapVersion returns an Envoy that runs shell commands first if it is asked for its version.
func wrapVersion(t *testing.T, commands string) string {
	return harness.WrapBinary(t, harness.EnvoyPath, `if [ "$1" = --version ]; then `+commands+"; fi")
}

func TestEnvoyThatIsSlowToPrintItsVersionCanHold(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.Options.Envoy = wrapVersion(t, `while [ -e "$0" ] && [ ! -e "$0.go" ]; do sleep 0.2; done`)
	process := must.Get(h.StartDynamicEnvoy(string(envoy.DeltaADS)))(t)
	harness.AwaitLog(t, process, "still waiting for "+h.Options.Envoy+" --version")
	must.NoError(t, os.WriteFile(h.Options.Envoy+".go", nil, 0o600))
	h.AwaitWords(`"can_hold": true`, "clients", "-o", "json")
}

func TestStopSignalInterruptsAnEnvoyThatNeverPrintsItsVersion(t *testing.T) {
	harness.Parallel(t)
	for _, flags := range [][]string{nil, {"--reload-socket", filepath.Join(harness.SocketDir(t), "reload")}} {
		h := harness.New(t)
		h.Options.Envoy = wrapVersion(t, `touch "$0.asked"; exec sleep 600`)
		process := must.Get(h.StartDynamicEnvoy(string(envoy.DeltaADS), flags...))(t)
		h.Eventually("Envoy is asked for its version", func(context.Context) error {
			_, err := os.Stat(h.Options.Envoy + ".asked")
			return err
		})
		if err := process.Stop(harness.Context(t)); err != nil || strings.Contains(process.Log(), "unknown") {
			t.Errorf("with the flags %q, the stop returned %v:\n%s", flags, err, process.Log())
		}
	}
}

func TestEnvoyOfAnUntestedVersionServesWithOneWarning(t *testing.T) {
	harness.Parallel(t)
	const newer = "envoy version: 9e55809/1.99.0/Clean/RELEASE/BoringSSL"
	for _, tt := range []struct {
		name, output, warning string
		isDynamic             bool
	}{
		{"newer", newer, "Envoy 1.99 is newer than the tested versions", true},
		{"newer and static", newer, "Envoy 1.99 is newer than the tested versions", false},
		{"unknown", "usage", "version is unknown, so the setting hold has no effect, and services with a login get 503", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := harness.New(t)
			h.AddEDS()
			h.Options.Envoy = wrapVersion(t, "exec echo "+tt.output)
			addEnvoy := h.AddEnvoy
			if tt.isDynamic {
				addEnvoy = h.AddDynamicEnvoy
			}
			process := addEnvoy(envoy.DeltaADS)
			h.AwaitServiceUpstreams(h.Service, h.AddUpstream())
			if log := process.Log(); strings.Count(log, tt.warning) != 1 {
				t.Errorf("want %q once in:\n%s", tt.warning, log)
			}
		})
	}
}

func TestCheckValidatesThePartsOfTheBootstrapThatDependOnTheVersion(t *testing.T) {
	harness.Parallel(t)
	validated := filepath.Join(t.TempDir(), "bootstrap")
	copying := harness.WrapBinary(t, harness.EnvoyPath,
		fmt.Sprintf(`for arg; do case $arg in *.yaml) cp "$arg" '%s';; esac; done`, validated))
	check := harness.New(t).StartRollcall(t.TempDir(), "envoy", "run", "--dynamic", "--check", "--envoy", copying)
	harness.AwaitExit(t, check, 0)
	harness.AssertContains(t, string(harness.ReadFile(t, validated)), "internal_listener", "count_pending_requests")
}
