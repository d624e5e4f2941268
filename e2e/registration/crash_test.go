package registration

import (
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestCrashIsNeverRecordedAsAboutToLeave(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS()
	app := singleApp(h, 0)
	runUnderRollcall(h, app)
	h.AwaitOutput(0, []string{"it answers"}, "history", h.Service)
	must.NoError(t, syscall.Kill(must.Get(app.PID())(t), syscall.SIGKILL))
	h.AwaitOutput(0, []string{"exited with code 137"}, "history", h.Service)
	_, history := harness.Rollcall(t, "history", h.Service, "--server", h.Addresses.HTTP)
	if records := history + eds.Log(); strings.Contains(records, "about to leave") {
		t.Errorf("the history and the log are:\n%s", records)
	}
}
