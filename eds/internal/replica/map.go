package replica

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"maps"
)

// VersionHash identifies one version of one record.
type VersionHash [sha256.Size]byte

// HashVersion hashes a record's key and stamp. Servers compare digests that are built from these hashes, so the
// encoding is part of the protocol.
func HashVersion(key string, stamp Stamp) VersionHash {
	return sha256.Sum256([]byte(key + "\x00" + stamp.String()))
}

// Checksum returns the value that the record contributes to the checksum of its bucket.
func (h VersionHash) Checksum() uint64 { return binary.BigEndian.Uint64(h[:]) }

// Entry is a value in a Map. The results of its methods must not change while it is in the Map. The Map does not cache
// them, because that would cost memory for every record.
type Entry interface {
	// DigestBucket returns the bucket that the entry belongs to. It depends only on the key.
	DigestBucket() byte
	// VersionHash returns HashVersion of the entry's key and stamp.
	VersionHash() VersionHash
}

// Map is the state of a last-writer-wins store: the winning entry for each key, tombstones included, and a Digest that
// always matches those entries.
//
// The store compares stamps before it calls Put, because every store has exceptions to "the highest stamp wins". For
// example, a revoked machine stays revoked.
//
// The zero Map is empty and ready to use. Like a built-in map, it needs the store's lock, and entries may be put or
// deleted during an iteration.
type Map[K comparable, V Entry] struct {
	entries map[K]V
	digest  Digest
}

// Len returns the number of entries.
func (m *Map[K, V]) Len() int { return len(m.entries) }

// Get returns the entry for key, or the zero value if there is none.
func (m *Map[K, V]) Get(key K) V { return m.entries[key] }

// Lookup returns the entry for key, and reports whether there is one.
func (m *Map[K, V]) Lookup(key K) (V, bool) {
	v, ok := m.entries[key]
	return v, ok
}

// Put adds or replaces the entry for key.
func (m *Map[K, V]) Put(key K, v V) {
	if m.entries == nil {
		m.entries = make(map[K]V)
	}
	bucket := &m.digest[v.DigestBucket()]
	if prev, ok := m.entries[key]; ok {
		*bucket ^= prev.VersionHash().Checksum()
	}
	*bucket ^= v.VersionHash().Checksum()
	m.entries[key] = v
}

// Delete removes the entry for key and returns it. It reports false if there was none. It leaves no tombstone, so
// another server that still has the entry will send it again.
func (m *Map[K, V]) Delete(key K) (V, bool) {
	prev, ok := m.entries[key]
	if ok {
		m.digest[prev.DigestBucket()] ^= prev.VersionHash().Checksum()
		delete(m.entries, key)
	}
	return prev, ok
}

// Digest returns the checksums of all entries.
func (m *Map[K, V]) Digest() Digest { return m.digest }

// All iterates over the keys and entries in no particular order.
func (m *Map[K, V]) All() iter.Seq2[K, V] { return maps.All(m.entries) }

// Values iterates over the entries in no particular order.
func (m *Map[K, V]) Values() iter.Seq[V] { return maps.Values(m.entries) }

// InBuckets iterates over the entries in the buckets for which include returns true, in no particular order.
func (m *Map[K, V]) InBuckets(include func(bucket byte) bool) iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, v := range m.entries {
			if include(v.DigestBucket()) && !yield(v) {
				return
			}
		}
	}
}
