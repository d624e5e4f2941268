package reload

import (
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// systemctl kill signals every process of a unit.
func TestHangupToEveryProcessIsAReload(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	r.startEchoing("")
	ws := r.OpenWebSocket(r.Service)
	generation := harness.ChildOf(t, r.supervisor.PID())
	for _, pid := range []int{harness.ChildOf(t, generation), generation, r.supervisor.PID()} {
		must.NoError(t, syscall.Kill(pid, syscall.SIGHUP))
	}
	harness.AwaitLog(t, r.supervisor, "new process has taken over")
	must.NoError(t, ws.Ping())
	must.NoError(t, ws.Close())
	r.awaitGone("the old generation exits", generation)
	must.NoError(t, r.OpenWebSocket(r.Service).Ping())
}
