package cli

import (
	"fmt"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

var ignoredSignals = regexp.MustCompile(`SigIgn:\s*(\w+)`)

func TestHangupStopsEnvoyRunExceptUnderNohup(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	upstream := h.AddUpstream()
	line := fmt.Sprintf("rollcall envoy run --eds %s --service %s --listen %s --admin %s",
		h.Addresses.XDS, h.Service, h.Addresses.Listener, h.Addresses.Admin)

	command := harness.Terminal(t, t.TempDir(), "env --default-signal=HUP "+line)
	h.AwaitUpstreams(upstream)
	must.NoError(t, command.Signal(syscall.SIGHUP))
	harness.AwaitExit(t, command, 0)

	command = harness.Terminal(t, t.TempDir(), "nohup "+line)
	h.AwaitUpstreams(upstream)
	mask := ignoredSignals.FindSubmatch(harness.ReadFile(t, fmt.Sprintf("/proc/%d/status", command.PID())))[1]
	if must.Get(strconv.ParseUint(string(mask), 16, 64))(t)&(1<<(syscall.SIGHUP-1)) == 0 {
		t.Errorf("under nohup, the ignored signals are %s, which lack SIGHUP", mask)
	}
}
