package overrides

import (
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// In 0.6.0, the commands work out most warnings, and in later releases the EDS server does.
func TestReleaseCommandsOfAnotherReleaseKeepTheirExitCodesAndWarnings(t *testing.T) {
	harness.Parallel(t)
	earlier := harness.Release(t, "0.6.0")
	for _, mix := range []struct{ name, cli, server string }{
		{"both 0.6.0", earlier, earlier}, // This shows that the expected exit codes are those of 0.6.0.
		{"CLI 0.6.0", earlier, harness.Binary},
		{"server 0.6.0", harness.Binary, earlier},
		{"both current", harness.Binary, harness.Binary},
	} {
		t.Run(mix.name, func(t *testing.T) {
			h := harness.New(t)
			h.Binary, h.Service = mix.server, "web"
			h.AddEDS()
			u := h.AddUpstream("--tag", "version=1")
			h.AddEnvoy(envoy.DeltaADS)
			h.AwaitUpstreams(u)
			h.Binary = mix.cli

			// A current command relies on the server for its warnings, and a server of 0.6.0 has only a few.
			const always = true
			unlessServerIsBehind := mix.cli == earlier || mix.server != earlier
			currentOnly := mix.cli != earlier && mix.server != earlier
			file := h.WriteYAML("fleet.yaml", map[string]any{"services": map[string]any{
				"api": map[string]any{"compress": true, "headers": "A: b, X-C: d"},
			}})
			unused := localfleet.LoopbackAddr(harness.FreePort(t))

			// A command of 0.6.0 adds advice to its own warning about unused settings, so it does not recognize the
			// server's as a duplicate. No other warning is printed twice.
			wantRepeated := make(map[string][]string)
			if mix.cli == earlier && mix.server != earlier {
				const reason = " yet: it has no route, and such a setting does not apply to requests for the service's own name"
				wantRepeated["set web --compress"] = []string{"setting compress has no effect on web" + reason}
				wantRepeated["diff -f "+file] = []string{"setting compress, headers has no effect on api" + reason}
				wantRepeated["apply -f "+file] = wantRepeated["diff -f "+file]
			}
			for _, step := range []struct {
				command  string
				code     int
				warning  string
				isWarned bool // Whether this mix must print the warning.
			}{
				{"drain web " + unused, 3, "", false},
				{"drain web " + unused + " --ahead --if-match *", 4, "", false},
				{"drain web " + unused + " --ahead --wait", 0, "has no endpoint " + unused, currentOnly},
				{"drain --zone nowhere", 3, "", false},
				{"drain --zone nowhere --ahead --wait", 0, "no endpoint has zone", currentOnly},
				{"lb-policy web full_scan", 0, "takes its clusters from rollcall", unlessServerIsBehind},
				{"set web --hold 30s", 0, "no connected Envoy can hold requests", unlessServerIsBehind},
				{"set web --compress --dry-run", 0, "setting compress has no effect on web", unlessServerIsBehind},
				{"set web --compress", 0, "setting compress has no effect on web", unlessServerIsBehind},
				{"set web --headers A:b,X-C:d", 0, "looks like a header", always},
				{"diff -f " + file, 5, "setting compress, headers has no effect on api", unlessServerIsBehind},
				{"apply -f " + file, 0, "looks like a header", always},
				{"route set a.test web", 0, "takes its routes from rollcall", unlessServerIsBehind},
				{"set web --canonical-host b.test", 0, "a.test is not redirected", always},
				{"split web version=2 --ramp 5%/1h,100% --abort-on none", 0, "never rolled back", currentOnly},
				{"pin web " + unused + " --yes", 0, unused + " refuses connections", always},
			} {
				args := append(strings.Fields(step.command), "--server", h.Addresses.HTTP, "--actor", "ann")
				output := harness.AwaitExit(t, h.StartRollcall(t.TempDir(), args...), step.code)
				if step.isWarned && !strings.Contains(output, step.warning) {
					t.Errorf("%s does not warn %q:\n%s", step.command, step.warning, output)
				}
				if got, want := repeatedWarnings(output), wantRepeated[step.command]; !slices.Equal(got, want) {
					t.Errorf("%s repeats the warnings %q, want %q:\n%s", step.command, got, want, output)
				}
			}
		})
	}
}

// repeatedWarnings returns the text of each warning that an earlier line of the output already has.
func repeatedWarnings(output string) (repeated []string) {
	seen := make(map[string]bool)
	for line := range strings.Lines(output) {
		_, text, isWarning := strings.Cut(strings.TrimSpace(line), "warning: ")
		if isWarning && seen[text] {
			repeated = append(repeated, text)
		}
		seen[text] = true
	}
	return repeated
}
