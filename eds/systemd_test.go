package eds

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestServerWaitsALimitedTimeAtStartupForItsOwnMachineToEnroll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		closed, open := make(chan struct{}), make(chan struct{})
		close(closed)
		for name, c := range map[string]struct {
			joined, inviteEnded <-chan struct{}
			want                time.Duration
		}{
			"the machine need not join":   {nil, open, 0},
			"the machine has joined":      {closed, open, 0},
			"the join has failed":         {open, closed, 0},
			"the join is still under way": {open, open, ownJoinTimeout},
		} {
			start := time.Now()
			awaitOwnMachine(t.Context(), c.joined, c.inviteEnded)
			if waited := time.Since(start); waited != c.want {
				t.Errorf("%s: the wait took %s, want %s", name, waited, c.want)
			}
		}
	})
}
