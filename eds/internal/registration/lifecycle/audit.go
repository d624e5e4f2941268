package lifecycle

import (
	"context"
	"errors"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

const (
	auditWaitTimeout = time.Second // How long a request waits for a slow disk.
	maxAuditQueue    = 1024        // Entries that may wait to be written.
)

var errAuditQueueFull = errors.New("too many entries wait for the disk")

// auditEntry is an entry that is waiting to be written to the audit log.
type auditEntry struct {
	override.AuditEvent
	done chan struct{} // Closed once the write has succeeded or failed.
}

// audit queues an audit log entry about a deregistration, and waits briefly for it to be written. The wait is limited
// because the caller may hold a lock that blocks other registrations.
func (t *Tracker) audit(event override.AuditEvent) {
	e := auditEntry{AuditEvent: event, done: make(chan struct{})}
	select {
	case t.auditQueue <- e:
	default:
		t.logAuditFailure(event, errAuditQueueFull)
		return
	}
	if since := t.auditStarted.Load(); since != nil && time.Since(*since) >= auditWaitTimeout {
		return // The disk is stuck, and the waits of successive callers would add up.
	}
	select {
	case <-e.done:
	case <-time.After(auditWaitTimeout):
	}
}

// auditLoop writes queued entries until ctx is done and the queue is empty.
func (t *Tracker) auditLoop(ctx context.Context) {
	for ctx.Err() == nil || len(t.auditQueue) > 0 {
		select {
		case e := <-t.auditQueue:
			t.writeAudit(e)
		case <-ctx.Done():
		}
	}
}

func (t *Tracker) writeAudit(e auditEntry) {
	defer close(e.done)
	t.auditStarted.Store(new(time.Now()))
	defer t.auditStarted.Store(nil)
	if err := t.Audit(e.AuditEvent); err != nil {
		t.logAuditFailure(e.AuditEvent, err)
	}
}

func (t *Tracker) logAuditFailure(event override.AuditEvent, err error) {
	t.Logger.Error("could not record a deregistration in the audit log: check the disk of --data-dir",
		"service", event.Service, "address", event.Host, "actor", event.Actor, "err", err)
}
