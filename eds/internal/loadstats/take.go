package loadstats

// drain returns the requests that were reported for s since the last call.
func (s *service) take() Requests {
	n := s.total.Minus(s.taken)
	s.taken = s.total
	return n
}

// DrainCounts returns the requests that were reported since the last call, by service, omitting services without any.
// Each request is returned once, so there must be a single caller.
func (t *Table) Take() map[string]Requests {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.untaken
	t.untaken = make(map[string]Requests)
	for name, s := range t.services {
		if n := s.take(); n != (Requests{}) {
			all[name] = all[name].Plus(n)
		}
	}
	return all
}

// keepUndrained saves the counts of a service that is about to be deleted, for the next DrainCounts. The caller holds
// mu.
func (t *Table) leave(name string, s *service) {
	if n := s.take(); n != (Requests{}) {
		t.untaken[name] = t.untaken[name].Plus(n)
	}
}
