package overrides

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseCommandsOfAnotherReleaseKeepTheirExitCodesAndWarnings(t *testing.T) {
	harness.Parallel(t)
	earlier := harness.LastRelease(t)
	for _, mix := range []struct {
		name, cli, server string
		// The result of --abort-on none. The last release says that by leaving the conditions out, which now means all of them.
		noneCode int
		noneSays string
	}{
		{"older command", earlier, harness.Binary, 0, "on a ramp"},
		{"older server", harness.Binary, earlier, 2, `abort_on has "none"`},
		{"both current", harness.Binary, harness.Binary, 0, "never rolled back"},
	} {
		t.Run(mix.name, func(t *testing.T) {
			h := harness.New(t)
			h.Binary, h.Service = mix.server, "web"
			h.AddEDS()
			u := h.AddUpstream("--tag", "version=1")
			h.AddEnvoy(envoy.DeltaADS)
			h.AwaitUpstreams(u)
			h.Binary = mix.cli

			file := h.WriteYAML("fleet.yaml", map[string]any{"services": map[string]any{
				"api": map[string]any{"compress": true, "headers": "A: b, X-C: d"},
			}})
			unused := localfleet.LoopbackAddr(harness.FreePort(t))

			for _, step := range []struct {
				command string
				code    int
				warning string
			}{
				{"drain web " + unused, 3, ""},
				{"drain web " + unused + " --ahead --if-match *", 4, ""},
				{"drain web " + unused + " --ahead --wait", 0, "has no endpoint " + unused},
				{"drain --zone nowhere", 3, ""},
				{"drain --zone nowhere --ahead --wait", 0, "no endpoint has zone"},
				{"lb-policy web full_scan", 0, "takes its clusters from rollcall"},
				{"set web --hold 30s", 0, "no connected Envoy can hold requests"},
				{"set web --compress --dry-run", 0, "setting compress has no effect on web"},
				{"set web --compress", 0, "setting compress has no effect on web"},
				{"set web --headers A:b,X-C:d", 0, "looks like a header"},
				{"diff -f " + file, 5, "setting compress, headers has no effect on api"},
				{"apply -f " + file, 0, "looks like a header"},
				{"route set a.test web", 0, "takes its routes from rollcall"},
				{"set web --canonical-host b.test", 0, "a.test is not redirected"},
				{"split web version=2 --ramp 5%/1h,100% --abort-on none", mix.noneCode, mix.noneSays},
				{"pin web " + unused + " --yes", 0, unused + " refuses connections"},
			} {
				args := append(strings.Fields(step.command), "--server", h.Addresses.HTTP, "--actor", "ann")
				output := harness.AwaitExit(t, h.StartRollcall(t.TempDir(), args...), step.code)
				if !strings.Contains(output, step.warning) {
					t.Errorf("%s does not warn %q:\n%s", step.command, step.warning, output)
				}
				if repeated := repeatedWarnings(output); len(repeated) > 0 {
					t.Errorf("%s repeats the warnings %q:\n%s", step.command, repeated, output)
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
