package replica

import "github.com/rollcall-fleet/rollcall/internal/util/latest"

// Outbox queues the changes made at this server until they are sent to the other servers. Add and Drain need the
// store's lock.
type Outbox[R any] struct {
	limit   int
	changes []R
	ready   latest.Signal
}

// NoLimit is the limit of an Outbox that never drops a change.
const NoLimit = 0

// NewOutbox returns an Outbox that keeps the newest limit changes. Anti-entropy repairs any that are dropped.
func NewOutbox[R any](limit int) *Outbox[R] {
	return &Outbox[R]{limit: limit, ready: latest.NewSignal()}
}

// Add queues a change and signals Ready.
func (o *Outbox[R]) Add(change R) {
	o.changes = append(o.changes, change)
	if o.limit != NoLimit && len(o.changes) > o.limit {
		o.changes = o.changes[1:]
	}
	o.ready.Set()
}

// Drain empties the Outbox and returns its changes, oldest first. The caller owns the result.
func (o *Outbox[R]) Drain() []R {
	changes := o.changes
	o.changes = nil
	return changes
}

// Ready is signaled after Add. Signals are coalesced.
func (o *Outbox[R]) Ready() <-chan struct{} { return o.ready }
