package override

import (
	"crypto/sha256"
	"encoding/hex"
	"iter"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// Digest returns the checksums of all records, for anti-entropy. Records are hashed into buckets with one checksum
// each, so two servers can compare digests and then exchange only the buckets that differ.
func (s *Store) Digest() replica.Digest {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.records.Digest()
}

// Records iterates over the latest override for each key in the buckets for which include returns true, in no particular
// order. That includes expired and revoked overrides, unless they are dormant.
func (s *Store) Records(include func(bucket byte) bool) iter.Seq[Override] {
	return func(yield func(Override) bool) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		now := s.now()
		for r := range s.records.InBuckets(include) {
			if !r.isDormant && !yield(r.withRemaining(now)) {
				return
			}
		}
	}
}

// Server returns the server ID that this store puts in its stamps.
func (s *Store) Server() uuid.UUID { return s.clock.Server }

// DigestBucket implements replica.Entry.
func (r record) DigestBucket() byte {
	sum := sha256.Sum256([]byte(r.Key.encode()))
	return sum[len(sum)-1]
}

// etag is the XOR of the hashes of a service's active overrides.
type etag [16]byte

// toggle adds r to the checksum, or removes it if it is already included.
func (e etag) toggle(r record) etag {
	for i := range e {
		// The first 8 bytes of the hash are used for the digest, and the next 16 here.
		e[i] ^= r.sum[8+i]
	}
	return e
}

// String returns e in hexadecimal, or "" if there are no active overrides.
func (e etag) String() string {
	if e == (etag{}) {
		return ""
	}
	return hex.EncodeToString(e[:])
}

// ServiceETag returns a strong ETag for all of a service's active overrides, or "" if there are none. Servers that have
// the same overrides return the same tag.
func (s *Store) ServiceETag(service string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.etags[service].String()
}
