package lifecycle

import (
	"context"
	"errors"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

const (
	notedWithin = time.Second // How long a request waits for a slow disk.
	maxUnnoted  = 1024        // Entries that may wait to be written.
)

var errBehind = errors.New("too many entries wait for the disk")

// auditEntry is an entry that is waiting to be written to the audit log.
type entry struct {
	override.Done
	tried chan struct{} // Closed once the write has succeeded or failed.
}

// audit queues an audit log entry and waits briefly for it to be written. The wait is limited because the caller may
// hold a lock that blocks other registrations.
func (f *Follower) note(d override.Done) {
	e := entry{Done: d, tried: make(chan struct{})}
	select {
	case f.unnoted <- e:
	default:
		f.missed(d, errBehind)
		return
	}
	if since := f.writing.Load(); since != nil && time.Since(*since) >= notedWithin {
		return // The disk is stuck, and the waits of successive callers would add up.
	}
	select {
	case <-e.tried:
	case <-time.After(notedWithin):
	}
}

// auditLoop writes queued entries until ctx is done and the queue is empty.
func (f *Follower) audit(ctx context.Context) {
	for ctx.Err() == nil || len(f.unnoted) > 0 {
		select {
		case e := <-f.unnoted:
			f.write(e)
		case <-ctx.Done():
		}
	}
}

func (f *Follower) write(e entry) {
	defer close(e.tried)
	f.writing.Store(new(time.Now()))
	defer f.writing.Store(nil)
	if err := f.Note(e.Done); err != nil {
		f.missed(e.Done, err)
	}
}

func (f *Follower) missed(d override.Done, err error) {
	f.Logger.Error("the end of a registration is not in the audit: check the disk of --data-dir", "service", d.Service, "address", d.Host, "actor", d.Actor, "err", err)
}
