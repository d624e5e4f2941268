package loadstats

// take returns what was reported of s since the last call.
func (s *service) take() Requests {
	n := s.total.Minus(s.taken)
	s.taken = s.total
	return n
}

// Take returns what clients have reported since the last call, by service, without those that had no requests. Each
// request is taken once: it has one caller.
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

// leave keeps what was not taken of a service that is about to be forgotten. The caller holds mu.
func (t *Table) leave(name string, s *service) {
	if n := s.take(); n != (Requests{}) {
		t.untaken[name] = t.untaken[name].Plus(n)
	}
}
