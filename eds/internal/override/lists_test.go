package override

import "fmt"

// These helpers change manual endpoint lists in the same way as the HTTP API.

// Create stores o and returns the first revision that includes it. It returns ErrExists if the key has an override.
func (s *Store) Create(o Override) (uint64, error) {
	_, revision, err := s.Edit(Edit{Key: o.Key, Actor: o.Actor, Reason: o.Reason, Change: func(_ Override, exists bool) (Override, error) {
		if exists {
			return Override{}, fmt.Errorf("service %q: %w", o.Service, ErrExists)
		}
		return o, nil
	}})
	return revision, err
}

// Replace stores o, whether or not its key already has an override.
func (s *Store) Replace(o Override) (uint64, error) {
	_, revision, err := s.Edit(Edit{Key: o.Key, Actor: o.Actor, Reason: o.Reason, Change: func(Override, bool) (Override, error) { return o, nil }})
	return revision, err
}

// Delete revokes the list of a service, or returns ErrNotFound.
func (s *Store) Delete(service string) (uint64, error) {
	_, revision, err := s.Revoke(Key{Service: service}, "", "", nil)
	return revision, err
}
