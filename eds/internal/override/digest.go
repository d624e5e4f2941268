package override

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// Digest returns the current digest.
func (s *Store) Digest() replica.Digest {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.buckets
}

// Held returns the newest override for each key in the buckets that wanted selects,
// including ended ones, unsorted.
func (s *Store) Held(wanted func(bucket byte) bool) []Override {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var held []Override
	now := s.now()
	for k, r := range s.all {
		if wanted(bucketOf(k)) {
			held = append(held, r.withLeft(now))
		}
	}
	return held
}

// Server returns the id in the stamps of this store.
func (s *Store) Server() uuid.UUID { return s.clock.Server }

// bucketOf returns the bucket of k.
func bucketOf(k Key) byte {
	sum := sha256.Sum256([]byte(k.text()))
	return sum[len(sum)-1]
}

// hash is the part of r in the checksum of its bucket.
func (r record) hash() uint64 { return binary.BigEndian.Uint64(r.sum[:]) }

// etag is the checksum of all overrides in force for a service.
type etag [16]byte

// toggle adds r, or removes it.
func (e etag) toggle(r record) etag {
	for i := range e {
		e[i] ^= r.sum[8+i]
	}
	return e
}

// String returns "" without an override in force.
func (e etag) String() string {
	if e == (etag{}) {
		return ""
	}
	return hex.EncodeToString(e[:])
}

// ServiceTag returns a strong ETag for all overrides of a service: the same on every server
// that has the same overrides in force, "" without any.
func (s *Store) ServiceTag(service string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.etags[service].String()
}
