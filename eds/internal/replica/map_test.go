package replica

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"testing"
)

// testEntry belongs to the bucket that equals the first byte of its key.
type testEntry struct {
	key  string
	wall int64
}

func (e testEntry) DigestBucket() byte       { return e.key[0] }
func (e testEntry) VersionHash() VersionHash { return HashVersion(e.key, Stamp{Wall: e.wall}) }

func mapOf(entries ...testEntry) *Map[string, testEntry] {
	var m Map[string, testEntry]
	for _, e := range entries {
		m.Put(e.key, e)
	}
	return &m
}

func TestDigestIsTheXOROfTheHashesOfKeysAndStamps(t *testing.T) {
	entries := []testEntry{{"a1", 1}, {"a2", 2}, {"b", 3}}
	var want Digest
	for _, e := range entries {
		sum := sha256.Sum256([]byte(e.key + "\x00" + Stamp{Wall: e.wall}.String()))
		want[e.key[0]] ^= binary.BigEndian.Uint64(sum[:])
	}
	if got := mapOf(entries...).Digest(); got != want {
		t.Errorf("digest is %x, want %x", got, want)
	}
}

func TestReplacedAndDeletedEntriesLeaveNoTrace(t *testing.T) {
	m := mapOf(testEntry{"a1", 1}, testEntry{"a2", 2}, testEntry{"b", 3}, testEntry{"a1", 4})
	if prev, ok := m.Delete("a2"); !ok || prev.wall != 2 {
		t.Errorf("Delete returned %v, %t, want the stored entry", prev, ok)
	}
	if _, ok := m.Delete("a2"); ok {
		t.Error("Delete found an entry that was already deleted")
	}
	if _, ok := m.Lookup("a2"); ok || m.Len() != 2 || m.Get("a1").wall != 4 {
		t.Errorf("the map has %v, want the second a1, and b", slices.Collect(m.Values()))
	}
	want := mapOf(testEntry{"b", 3}, testEntry{"a1", 4})
	if m.Digest() != want.Digest() || !maps.Equal(maps.Collect(m.All()), maps.Collect(want.All())) {
		t.Error("the map differs from one that only ever had the remaining entries")
	}
}

func TestInBucketsYieldsOnlyTheWantedBuckets(t *testing.T) {
	m := mapOf(testEntry{"a1", 1}, testEntry{"a2", 2}, testEntry{"b", 3})
	var keys []string
	for e := range m.InBuckets(func(bucket byte) bool { return bucket == 'a' }) {
		keys = append(keys, e.key)
	}
	if slices.Sort(keys); !slices.Equal(keys, []string{"a1", "a2"}) {
		t.Errorf("got %q, want a1 and a2", keys)
	}
}

// hashedEntry caches its hash, so any allocation comes from the Map.
type hashedEntry struct{ hash VersionHash }

func (e hashedEntry) DigestBucket() byte       { return 0 }
func (e hashedEntry) VersionHash() VersionHash { return e.hash }

func TestReplacingAnEntryDoesNotAllocate(t *testing.T) {
	var m Map[int, hashedEntry]
	m.Put(1, hashedEntry{})
	if n := testing.AllocsPerRun(100, func() { m.Put(1, m.Get(1)) }); n != 0 {
		t.Errorf("Put allocates %v times, want 0", n)
	}
}
