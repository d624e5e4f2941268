package e2e

import (
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestProgressOfAChangeNamesTheEnvoyThatHangs(t *testing.T) {
	t.Parallel()
	e := newTwoEnvoys(t)
	u := e.upstream()
	e.acked(u.Port, client.Acked{Have: 2, Of: 2})
	hears := e.subscribeEvents("")
	e.signal(syscall.SIGSTOP)
	e.override(200, "PATCH", u.ID, `{"state":"drain"}`)
	behind := []string{`"service":"` + e.Service + `"`, `"have":1,"of":2,"behind":["`}
	first := hears.until(t, "progress", behind...)
	if later := e.subscribeEvents("").until(t, "progress", behind...); later != first {
		t.Errorf("one reader hears %v, a later one %v", first, later)
	}
	e.signal(syscall.SIGCONT)
	hears.until(t, "progress", `"have":2,"of":2,"behind":[]`)
}
