package regstore

// IsRestored reports whether the Store was opened on a database that comes from a backup.
func (s *Store) IsRestored() bool { return s.restore != nil }
