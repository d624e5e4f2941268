package overrides

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestRoutesAndSettingsWarnUnlessSomeServerHasADynamicEnvoy(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddUpstream()
	p.AwaitServed(p.Service, 1)
	commands := []string{"route set shop.test " + p.Service, "set " + p.Service + " --sticky", "lb-policy " + p.Service + " random"}
	assertNoWarning := func(commands ...string) {
		t.Helper()
		for _, command := range commands {
			for server := range p.Servers {
				if out := p.AwaitCommandAt(server, 0, command+" --dry-run"); strings.Contains(out, "warning") {
					t.Errorf("%s at server %d:\n%s", command, server, out)
				}
			}
		}
	}
	assertNoWarning(commands...)

	p.AddEnvoyAt(1)
	assertNoWarning("warmup " + p.Service + " 1m")
	for _, command := range commands {
		p.AwaitCommandAt(0, 0, command, "warning: no connected Envoy takes its", "--dynamic")
	}
	assertNoWarning("set " + p.Service + " --sticky=auto --lb-policy auto")

	p.AddDynamicEnvoy(envoy.DeltaADS)
	assertNoWarning(commands...)
}
