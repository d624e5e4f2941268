package override

import (
	"context"
	"time"

	"github.com/google/uuid"
)

// How long ended overrides are kept. A server that is offline for longer would restore them. An override for a process
// does not need to be kept as long, because the process is gone.
const (
	keepEnded   = 30 * 24 * time.Hour
	keepProcess = 2 * 24 * time.Hour
	forgetMost  = 500
)

// Run expires overrides and purges old tombstones until ctx is done. It notices a change of the wall clock within
// wallClockPollInterval. Overrides expire even if the disk fails.
func (s *Store) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.sooner: // The timer has to fire earlier.
		case <-timer.C:
			s.expireAll()
		}
		timer.Reset(s.untilExpiry())
	}
}

// expireAndLog calls Expire and logs any disk error.
func (s *Store) expireAll() {
	if err := s.Expire(); err != nil {
		s.logger.Warn("could not record expired overrides in the audit: check the disk of --data-dir", "err", err)
	}
}

// Expire ends the overrides that are due, and purges some of those that ended long ago.
func (s *Store) Expire() error {
	_, err := s.write(func(b *batch) error {
		b.forget()
		return nil
	})
	return err
}

// purge deletes ended overrides that are past their retention period.
func (b *batch) forget() {
	for _, r := range b.store.all {
		if !r.inForce && r.forgotten(b.now) && b.get(r.Key).Stamp == r.Stamp {
			if b.put(put{record: r, forget: true}); len(b.puts) >= forgetMost {
				return
			}
		}
	}
}

// untilExpiry returns the time until the next check for expired overrides.
func (s *Store) untilExpiry() time.Duration {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.expiry.wait(s.now())
}

// expire ends the overrides that are due. It also restores those that expired early, once the servers' clocks agree.
func (b *batch) expire() {
	s := b.store
	if !s.expiry.over(b.now) {
		return
	}
	b.rescanned = true
	for _, r := range s.all {
		now := r
		switch {
		case r.inForce && !r.InForce(b.now):
			now.Ended, now.inForce = true, false
			b.expired = append(b.expired, r.Override)
		case r.early(b.now) && s.sameTime(lookEvery):
			now.Ended, now.inForce = false, true
		default:
			continue
		}
		b.put(put{record: now})
		b.note(actionOf(r, now), now, r)
	}
}

// rebuildExpiry recomputes the expiry schedule from all records. The caller holds mu.
func (s *Store) findExpiry() {
	s.expiry = expiry{}
	for _, r := range s.all {
		if r.inForce {
			s.expiry.add(r.Override)
		}
		s.expiry.ended(r)
	}
}

// isPastRetention reports whether o ended long enough ago to be deleted.
func (o Override) forgotten(now time.Time) bool {
	if o.InForce(now) {
		return false
	}
	end, keep := o.Until, keepEnded
	if o.Revoked {
		end = time.UnixMilli(o.Stamp.Wall)
	}
	if _, err := uuid.Parse(o.Endpoint); err == nil {
		keep = keepProcess
	}
	return now.Sub(end) > keep
}
