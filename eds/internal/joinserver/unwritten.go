package joinserver

// unwritten lists the changes that have taken effect in memory although their write failed. Machines act on them, so a
// server that restarted without them would look like an old copy of itself.
type unwritten struct {
	machines  map[string]bool // By key ID.
	syncState bool            // This includes the version of the gossip keys.
}

// putUnwritten is like put, for a record that could not be written. The caller must hold mu.
func (s *Store) putUnwritten(m Machine) {
	s.put(m)
	s.unwritten.machines[m.Key] = true
}

// retryUnwritten writes the changes that are only in memory, if there are any.
func (s *Store) retryUnwritten() error {
	s.lockForChange()
	defer s.unlockAfterChange()
	if s.unwritten.syncState {
		return s.saveSyncState()
	}
	return s.retryUnwrittenMachines()
}

// retryUnwrittenMachines writes the machines that are only in memory. The caller must have called lockForChange.
func (s *Store) retryUnwrittenMachines() error {
	var machines []Machine
	for key := range s.unwritten.machines {
		if m, known := s.machines.Lookup(key); known {
			machines = append(machines, m)
		}
	}
	if len(machines) > 0 {
		if err := s.writeMachines(machines); err != nil {
			return err
		}
	}
	clear(s.unwritten.machines)
	return nil
}
