package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestSecondServerReportsTheProcessThatHasItsDataDirectory(t *testing.T) {
	harness.Parallel(t)
	h, dir := harness.New(t), t.TempDir()
	first := must.Get(h.EDS(harness.Context(t), "--data-dir", dir))(t)
	second := must.Get(h.StartEDS("--data-dir", dir))(t)
	harness.AssertContains(t, harness.AwaitExit(t, second, 1), "in use by another EDS server", fmt.Sprintf("process %d\n", first.PID()))
}

func TestSecondEnvoyWarnsOfSharedPortsAndStarts(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddUpstream()
	https := h.NewHTTPS()
	https.Issue("shop.example.org")
	free := func() string { return localfleet.LoopbackAddr(harness.FreePort(t)) }
	redirect, tcp := free(), free()
	start := func() (log string) {
		p := must.Get(h.StartDynamicEnvoy(string(envoy.DeltaADS),
			"--admin", free(), "--tls-dir", https.LiveDir(), "--redirect", redirect, "--tcp", tcp+"="+h.Service))(t)
		harness.AwaitLog(t, p, "Envoy takes requests")
		return p.Log()
	}
	const warning = " is already in use"
	if log := start(); strings.Contains(log, warning) {
		t.Errorf("the first Envoy warns:\n%s", log)
	}
	harness.AssertContains(t, start(), "--listen "+h.Addresses.Listener+warning, "--redirect "+redirect+warning, "--tcp "+tcp+warning)
}
