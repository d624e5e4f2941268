package loadstats

// drain returns the requests that were reported for s since the last call. In this file, to drain means to collect
// counts. It has nothing to do with draining an endpoint.
func (s *serviceStats) drain() Requests {
	n := s.total.Minus(s.drained)
	s.drained = s.total
	return n
}

// DrainCounts returns the requests that were reported since the last call, by service, omitting services without any.
// Each request is returned once, so there must be a single caller.
func (t *Table) DrainCounts() map[string]Requests {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.undrained
	t.undrained = make(map[string]Requests)
	for name, s := range t.services {
		if n := s.drain(); n != (Requests{}) {
			all[name] = all[name].Plus(n)
		}
	}
	return all
}

// keepUndrained saves the counts of a service that is about to be deleted, for the next DrainCounts. The caller holds
// mu.
func (t *Table) keepUndrained(name string, s *serviceStats) {
	if n := s.drain(); n != (Requests{}) {
		t.undrained[name] = t.undrained[name].Plus(n)
	}
}
