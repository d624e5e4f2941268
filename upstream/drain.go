package upstream

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// drainTracker tracks one drain. The upstream announces that it is draining, and each announcement has a revision
// number. Every EDS server replies with a receipt for that revision once its clients have removed the endpoint. The
// embedded receiptLedger collects those receipts, and drainTracker adds the handling of a server that is lost in the
// meantime.
type drainTracker struct {
	*receiptLedger
	began       time.Time
	revision    uint64    // Revision of the announcement that the servers must confirm.
	announcedAt time.Time // When that announcement was made.

	// reannounce repeats the announcement with a new revision, so that every server sends a new receipt. It is nil if
	// the receipts do not depend on the requests that Envoys have in flight.
	reannounce func() (revision uint64, err error)
}

// refreshProgress returns the current state of the drain, and may announce the drain again. If an EDS server was lost,
// it waits for that server's Envoys to fail over and then requests new receipts, because the earlier ones did not
// account for the requests that those Envoys may have in flight.
func (d *drainTracker) refreshProgress(members []*fleet.Member) drainProgress {
	progress := d.receiptLedger.progress(members, d.revision, d.began)
	failoverDone := d.failoverDeadline(members)
	// The receipts are good enough if they were requested after all Envoys had failed over.
	if d.reannounce == nil || !failoverDone.After(d.announcedAt) {
		return progress
	}
	if now := time.Now(); !now.Before(failoverDone) {
		if revision, err := d.reannounce(); err == nil { // After an error, the next call retries.
			d.revision, d.announcedAt = revision, now
			return d.receiptLedger.progress(members, d.revision, d.began)
		}
	}
	progress.waitingFor = append(progress.waitingFor,
		"an EDS server was lost, and its Envoys may have requests in flight")
	return progress
}

// failoverDeadline returns the time by which the Envoys of all lost EDS servers will have connected to another server.
// It returns the zero time if no server remains for them to connect to. A server that confirmed the drain before it was
// lost is ignored, because it knew of no requests in flight.
func (d *drainTracker) failoverDeadline(members []*fleet.Member) (deadline time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.ContainsFunc(members, isActiveServer) {
		return deadline
	}
	for _, m := range members {
		if m.Role != fleet.RoleEDS || isActiveServer(m) {
			continue
		}
		r := d.receipts[m.ID]
		if t := m.Since.Add(fastFailoverTime); t.After(deadline) &&
			(r.State != fleet.ReceiptGone || r.Revision < d.revision) {
			deadline = t
		}
	}
	return deadline
}

// drainTimeoutError explains why a drain has used up its timeout.
func (o *options) drainTimeoutError(progress drainProgress) error {
	reasons := strings.Join(progress.waitingFor, "; ")
	if progress.requestWaits < len(progress.waitingFor) {
		return fmt.Errorf("drained for %s: %w: %s", o.drainTimeout, ErrNotDrained, reasons)
	}
	text := fmt.Sprintf("open connections used up the drain timeout of %s (%s): raise --drain-timeout if they carry "+
		"open requests or streams, such as WebSockets, that need longer, or lower it to stop sooner", o.drainTimeout, reasons)
	if o.isLibrary {
		text = withOptionNames(text)
	}
	return errors.Join(openRequestsError(text), progress.unaccounted)
}

// openRequestsError wraps ErrNotDrained without its text, which would blame Envoys that have confirmed the drain.
type openRequestsError string

func (e openRequestsError) Error() string { return string(e) }
func (openRequestsError) Unwrap() error   { return ErrNotDrained }
