package override

import (
	"errors"
	"fmt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// pendingWrite is a change that is waiting to be committed. Writes use group commit: each writer queues its change and
// then waits for Store.writeMu. Whichever writer gets the lock applies all queued changes to one batch, saves that
// batch in one transaction and marks the changes as done, so the other writers only have to collect their results.
type pendingWrite struct {
	apply      func(*batch) error // Must leave the batch's changes as they were if it fails.
	bestEffort bool               // Apply in memory even if the disk fails. Set for replicated and ramp changes.
	err        error
	revision   uint64
	done       bool
}

// errAbandoned is a write's error until commit sets the real result, so that a commit that panics is never taken for
// a success.
var errAbandoned = errors.New("the change was abandoned before it was written")

// write commits a change and returns its revision. Changes that other goroutines have queued meanwhile join the same
// transaction and share its fsync (group commit).
func (s *Store) write(apply func(*batch) error) (uint64, error) {
	return s.enqueue(&pendingWrite{apply: apply, err: errAbandoned})
}

// enqueue queues w and blocks until this goroutine or another one has committed it.
func (s *Store) enqueue(w *pendingWrite) (uint64, error) {
	s.queueMu.Lock()
	s.queue = append(s.queue, w)
	s.queueMu.Unlock()

	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if !w.done {
		s.queueMu.Lock()
		queue := s.queue
		s.queue = nil
		s.queueMu.Unlock()
		s.commit(queue)
	}
	return w.revision, w.err
}

// commit writes the queued changes to disk and then applies them in memory. The caller holds writeMu.
func (s *Store) commit(queue []*pendingWrite) {
	for _, w := range queue {
		w.done = true
	}
	b := s.newBatch()
	// Each change raises the revision by one. ends[i] is the number of changes up to and including those of write i,
	// which gives that write's revision.
	ends := make([]int, len(queue))
	for i, w := range queue {
		w.err = w.apply(b)
		ends[i] = len(b.changes)
	}
	if err := b.save(); err != nil {
		b = s.newBatch()           // Start over, so that overrides still expire when the disk fails.
		expiries := len(b.changes) // These need not be saved later, because a restart repeats them.
		for i, w := range queue {
			// Replaces any earlier error, which may have depended on a change that was not stored.
			w.err = fmt.Errorf("store the override: %w", err)
			if database.IsOutOfSpace(err) {
				w.err = fmt.Errorf("%w: %w", ErrDiskFull, err)
			}
			if w.bestEffort {
				w.err = errors.Join(w.apply(b), fmt.Errorf("%w: %w", replica.ErrUnwritten, err))
			}
			ends[i] = len(b.changes)
		}
		s.markUnsaved(b.changes[expiries:])
	}
	baseRevision := s.publish(b)
	for _, o := range b.expired {
		s.logger.Info("override expired", o.Key.Attr(), "actor", o.Actor, "since", o.Since, "reason", o.Reason)
	}
	if b.restamped > 0 {
		s.logger.Warn("corrected overrides that were stamped more than a day ahead: "+
			"the clock of an EDS server was wrong", "overrides", b.restamped)
	}
	for i, w := range queue {
		w.revision = baseRevision + uint64(ends[i])
	}
}

// markUnsaved has Run save changes once the disk works again. Other servers will not send them a second time, because
// this server has them. The caller holds writeMu.
func (s *Store) markUnsaved(changes []recordChange) {
	for _, change := range changes {
		if s.unsaved == nil {
			s.unsaved = make(map[Key]bool)
		}
		s.unsaved[change.Key] = true
		s.wakeRun.Set()
	}
}

func (s *Store) hasUnsaved() bool {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	return len(s.unsaved) > 0
}

// newBatch starts a batch, which first expires overrides and corrects stamps.
func (s *Store) newBatch() *batch {
	b := &batch{
		store:          s,
		now:            s.now(),
		clock:          s.clock,
		changeIndex:    make(map[Key]int),
		etags:          make(map[string]etag),
		highestEvicted: s.highestEvicted,
	}
	b.expire()
	b.restamp()
	return b
}

// publish applies b to the in-memory state, and returns the revision that the store had before.
func (s *Store) publish(b *batch) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	baseRevision := s.revision
	s.clock.Last = b.clock.Last
	s.highestEvicted = b.highestEvicted
	s.overtaken += b.countOvertaken() // Overrides that arrived after a later one for the same key.
	for _, change := range b.changes {
		if change.remove {
			s.remove(change.Key)
		} else {
			s.put(change.record)
		}
		// Correcting the stamp of another server's record is a local change too, but it is not sent, because every
		// server computes the same correction.
		isOwnRecord := change.Stamp.Server == s.clock.Server
		if change.local && isOwnRecord {
			s.outbox.Add(change.Override)
		}
	}
	for _, o := range b.replies {
		s.outbox.Add(o)
	}
	if b.rescanned {
		s.rebuildExpiry()
	}
	if len(b.changes) > 0 {
		s.revision += uint64(len(b.changes))
		s.changed.Set()
	}
	return baseRevision
}
