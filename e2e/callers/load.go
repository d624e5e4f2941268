package callers

import (
	"strings"
	"time"
)

// Call records one call made by a Load.
type Call struct {
	Sent, Received time.Time
	Outcome        string // Address of the backend that answered, or the status code of the failure.
}

// Failed reports whether no backend answered.
func (c Call) Failed() bool { return !strings.Contains(c.Outcome, ":") }

// minCalls is the minimum number of calls that a Load makes, so that its result is meaningful.
const minCalls = 20

// Load makes a Caller send calls back to back.
type Load struct {
	stop chan struct{}
	done chan struct{}

	calls []Call // Owned by run until done is closed.
	err   error
}

// StartLoad makes calls until the Load is stopped. The Caller must not be used for anything else in the meantime.
func (c *Caller) StartLoad() *Load {
	l := &Load{stop: make(chan struct{}), done: make(chan struct{})}
	go l.run(c)
	return l
}

func (l *Load) run(c *Caller) {
	defer close(l.done)
	for l.err == nil {
		select {
		case <-l.stop:
			if len(l.calls) >= minCalls {
				return
			}
		default:
		}
		call := Call{Sent: time.Now()}
		var seen map[string]int
		seen, l.err = c.Calls(1)
		call.Received = time.Now()
		for call.Outcome = range seen { // The map has one key, the outcome of this call.
		}
		l.calls = append(l.calls, call)
	}
}

// Stop waits until the current call has finished and at least minCalls have been made, and returns all the calls.
func (l *Load) Stop() ([]Call, error) {
	close(l.stop)
	<-l.done
	return l.calls, l.err
}
