package resources

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// catchUp takes a client that has reconnected through the departures that finished while it was away. Without their first
// step, an Envoy with active health checks would keep an endpoint that was drained during its failover. Only the
// goroutine of the client's stream may use it.
type catchUp struct {
	hasReconnected bool                // True if the client already had endpoints when it opened the stream.
	sent           map[string]struct{} // The services for which the second step is still due.
}

// assignmentFor returns the assignment of r that the client needs next.
func (w *Watcher) assignmentFor(r *resource) *assignment.Assignment {
	mayHaveMissed := w.catchUp.hasReconnected && len(r.gone) > 0
	if len(r.leaving) == 0 && !mayHaveMissed {
		return r.Assignment
	}
	seq := w.client.AckedSeq(r.Name)
	if mayHaveMissed && seq == 0 {
		if a, ok := r.forReconnected(time.Now(), w.NoPanic); ok {
			if w.catchUp.sent == nil {
				w.catchUp.sent = make(map[string]struct{})
			}
			w.catchUp.sent[r.Name] = struct{}{}
			return a
		}
	}
	return r.forStream(seq, w.NoPanic)
}

// takeAcked returns the services among accepted that now need the second step.
func (c *catchUp) takeAcked(accepted []ledger.Item) (names []string) {
	for _, item := range accepted {
		if _, ok := c.sent[item.Name]; ok {
			delete(c.sent, item.Name)
			names = append(names, item.Name)
		}
	}
	return names
}

// forReconnected returns the assignment with all recent departures as unhealthy. It reports false if there is nothing to
// add, if clients get only parts of the service, or if Envoy would panic and so use endpoints that may have exited.
func (r *resource) forReconnected(now time.Time, noPanic bool) (*assignment.Assignment, bool) {
	gone := slices.DeleteFunc(slices.Clone(r.gone), func(d departure) bool { return d.isExpired(now) })
	total := len(gone) + len(r.leaving)
	wouldPanic := len(r.Endpoints) < total && !noPanic
	if len(gone) == 0 || r.HasParts() || wouldPanic {
		return nil, false
	}
	// The key differs from those of forStream, which never exceed len(r.leaving).
	a := r.derive(departureKey{total, noPanic}, func() []departure { return append(gone, r.leaving...) })
	return a, a != r.Assignment
}
