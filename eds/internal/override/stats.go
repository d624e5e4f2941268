package override

import "time"

// OvertakenCount returns how many overrides from other servers have arrived after a later one for the same key, since
// this server started. The audit log lists them.
func (s *Store) OvertakenCount() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.overtaken
}

// countOvertaken counts the overtaken overrides in the batch. It ignores those that lost to an override from the same
// server, because the author of the later one knew about the earlier one.
func (b *batch) countOvertaken() (n int) {
	for _, e := range b.audit {
		if e.Action == Overtaken && e.Override.Stamp.Server != e.Before.Stamp.Server {
			n++
		}
	}
	return n
}

// OldestPermanentAge returns the age of the oldest active override that has no expiry, or 0 if there is none. It
// ignores manual lists in Merge mode, settings, routes and overrides from declarative files, because they are
// configuration and are meant to last.
func (s *Store) OldestPermanentAge() (age time.Duration) {
	list, _ := s.Active()
	for _, o := range list {
		if !o.Until.IsZero() {
			continue
		}
		isConfiguration := o.Mode == Merge || o.Kind() == KindSettings || o.Kind() == KindRoute
		if !isConfiguration && !o.IsDeclared() {
			age = max(age, s.now().Sub(o.Since))
		}
	}
	return age
}
