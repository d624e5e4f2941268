package override

import (
	"errors"
	"fmt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// write is a change that waits for the disk.
type write struct {
	apply    func(*batch) error // adds nothing to puts if it fails
	heard    bool               // from other servers, or of a ramp: in force even if it cannot be written
	err      error
	revision uint64
	done     bool
}

var errAbandoned = errors.New("the change was abandoned before it was written")

// write applies a change together with those that other goroutines queued meanwhile, so that
// they share one sync of the disk.
func (s *Store) write(apply func(*batch) error) (uint64, error) {
	return s.enqueue(&write{apply: apply, err: errAbandoned})
}

func (s *Store) enqueue(w *write) (uint64, error) {
	s.queueing.Lock()
	s.queue = append(s.queue, w)
	s.queueing.Unlock()

	s.writing.Lock()
	defer s.writing.Unlock()
	if !w.done {
		s.queueing.Lock()
		queue := s.queue
		s.queue = nil
		s.queueing.Unlock()
		s.commit(queue)
	}
	return w.revision, w.err
}

// commit writes the queue to disk, then to memory. The caller holds writing.
func (s *Store) commit(queue []*write) {
	for _, w := range queue {
		w.done = true
	}
	b := s.begin()
	ends := make([]int, len(queue))
	for i, w := range queue {
		w.err = w.apply(b)
		ends[i] = len(b.puts)
	}
	if err := b.save(); err != nil {
		b = s.begin() // what is over has ended even if the disk fails
		for i, w := range queue {
			w.err = fmt.Errorf("store the override: %w", err) // the reason for refusing it may not be on disk
			if w.heard {
				w.err = errors.Join(w.apply(b), fmt.Errorf("%w: %w", replica.ErrUnwritten, err))
			}
			ends[i] = len(b.puts)
		}
	}
	first := s.publish(b)
	for _, o := range b.expired {
		s.logger.Info("override expired", o.Key.Attr(), "actor", o.Actor, "since", o.Since, "reason", o.Reason)
	}
	if b.restamped > 0 {
		s.logger.Warn("corrected overrides that were stamped more than a day ahead: the clock of an EDS server was wrong", "overrides", b.restamped)
	}
	for i, w := range queue {
		w.revision = first + uint64(min(ends[i], len(b.puts)))
	}
}

// begin starts a batch by ending what is over, and correcting stamps.
func (s *Store) begin() *batch {
	b := &batch{store: s, now: s.now(), clock: s.clock, at: make(map[Key]int), tags: make(map[string]etag), evicted: s.evicted}
	b.expire()
	b.restamp()
	return b
}

// publish applies b to memory and returns the revision before it.
func (s *Store) publish(b *batch) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := s.revision
	s.clock.Last, s.evicted = b.clock.Last, b.evicted
	s.overtaken += b.overtaken()
	for _, p := range b.puts {
		if p.forget {
			s.remove(p.Key)
		} else {
			s.put(p.record)
		}
		if p.Stamp.Server == s.clock.Server && p.fresh {
			s.fresh = append(s.fresh, p.Override)
		}
	}
	s.fresh = s.fresh[max(0, len(s.fresh)-maxFresh):]
	if b.rescanned {
		s.findExpiry()
	}
	if len(b.puts) > 0 {
		s.revision += uint64(len(b.puts))
		s.changed.Set()
	}
	if len(s.fresh) > 0 {
		s.made.Set()
	}
	return first
}
