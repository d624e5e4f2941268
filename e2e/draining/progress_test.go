package draining

import (
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

func TestProgressOfAChangeNamesTheEnvoyThatHangs(t *testing.T) {
	harness.Parallel(t)
	harness.WithoutTwin(t, "a progress event covers only a server's own clients")
	e := newTwoEnvoys(t)
	u := e.AddUpstream()
	e.AwaitAcked(u.Port, client.Acked{Have: 2, Of: 2})
	hears := e.SubscribeEvents("")
	e.signal(syscall.SIGSTOP)
	e.RequestOverride(200, "PATCH", u.ID, `{"state":"drain"}`)
	behind := []string{`"service":"` + e.Service + `"`, `"have":1,"of":2,"behind":["`}
	first := hears.Until(t, "progress", behind...)
	if later := e.SubscribeEvents("").Until(t, "progress", behind...); later != first {
		t.Errorf("one reader hears %v, a later one %v", first, later)
	}
	e.signal(syscall.SIGCONT)
	hears.Until(t, "progress", `"have":2,"of":2,"behind":[]`)
}
