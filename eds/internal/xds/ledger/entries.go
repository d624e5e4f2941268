package ledger

import (
	"slices"
	"strings"
	"time"
	"unique"
)

// entry records what a client has acknowledged for one resource name (a service). There is an entry for every client
// and name, so it must be small. Names and versions are interned for that reason, and what has been sent but not yet
// acknowledged is kept separately, in unacked.
type entry struct {
	name  unique.Handle[string]
	acked internedVersion // Zero if nothing has been acknowledged.
	// The sequence number of the update (push) at which acked was current. Zero if nothing has been acknowledged.
	seq uint64
}

// lastSent describes the last version of a name that was sent to a client.
type lastSent struct {
	internedVersion
	behindSince int64 // Unix time in nanoseconds of the oldest unacknowledged send. Zero if everything is acknowledged.
}

// unacked holds, by name, what has been sent but not acknowledged. Most names are fully acknowledged and therefore
// absent. The zero value is empty.
type unacked map[unique.Handle[string]]lastSent

// get returns what was last sent for the entry's name.
func (u unacked) get(ent *entry) lastSent {
	if s, ok := u[ent.name]; ok {
		return s
	}
	return lastSent{internedVersion: ent.acked}
}

// set records what was last sent for the entry's name, or deletes the record if that has been acknowledged.
func (u *unacked) set(ent *entry, s lastSent) {
	if s != (lastSent{internedVersion: ent.acked}) {
		if *u == nil {
			*u = make(unacked)
		}
		(*u)[ent.name] = s
		return
	}
	u.forget(ent.name)
}

func (u *unacked) forget(name unique.Handle[string]) {
	if delete(*u, name); len(*u) == 0 {
		*u = nil // A Go map never shrinks, so release it.
	}
}

// internedVersion is the interned version of an assignment. The zero value means no version.
type internedVersion struct{ unique.Handle[string] }

func internVersion(v string) internedVersion {
	if v == "" {
		return internedVersion{}
	}
	return internedVersion{unique.Make(v)}
}

func (v internedVersion) String() string {
	if v == (internedVersion{}) {
		return ""
	}
	return v.Value()
}

func (ent entry) progress(sent lastSent) Progress {
	v := Progress{
		Name:     ent.name.Value(),
		Sent:     sent.String(),
		Acked:    ent.acked.String(),
		AckedSeq: ent.seq,
	}
	if sent.behindSince != 0 {
		v.BehindSince = time.Unix(0, sent.behindSince)
	}
	return v
}

// entries holds the entries of one client, sorted by name. Their number is limited, because a wildcard client would
// otherwise accumulate every name that has ever existed.
type entries []entry

func (s entries) search(name string) (int, bool) {
	return slices.BinarySearchFunc(s, name, func(ent entry, name string) int {
		return strings.Compare(ent.name.Value(), name)
	})
}

// find returns the entry for name, or nil. The pointer is valid until the list is next modified.
func (s entries) find(name string) *entry {
	if i, ok := s.search(name); ok {
		return &s[i]
	}
	return nil
}

// findOrAdd returns the entry for name, and adds it if necessary. It returns nil if that would exceed limit.
func (s *entries) findOrAdd(name string, limit int) *entry {
	i, ok := s.search(name)
	if !ok {
		if len(*s) >= limit {
			return nil
		}
		*s = slices.Insert(*s, i, entry{name: unique.Make(name)})
	}
	return &(*s)[i]
}

// add adds entries for the names that have none, until the list has limit entries.
func (s *entries) add(names []string, limit int) {
	fresh := make([]entry, 0, len(names))
	for _, name := range names {
		if _, ok := s.search(name); !ok {
			fresh = append(fresh, entry{name: unique.Make(name)})
		}
	}
	byName := func(a, b entry) int { return strings.Compare(a.name.Value(), b.name.Value()) }
	slices.SortFunc(fresh, byName)
	fresh = slices.CompactFunc(fresh, func(a, b entry) bool { return a.name == b.name })
	fresh = fresh[:min(len(fresh), max(limit-len(*s), 0))]
	end := len(*s)
	*s = slices.Grow(*s, len(fresh))[:end+len(fresh)]
	for n, ent := range slices.Backward(fresh) { // Inserting from the back moves each existing entry only once.
		i, _ := (*s)[:end].search(ent.name.Value())
		copy((*s)[i+n+1:], (*s)[i:end])
		(*s)[i+n], end = ent, i
	}
}

// remove deletes the entries for names.
func (s *entries) remove(names []string) {
	if len(names) == 0 {
		return
	}
	sorted := slices.Sorted(slices.Values(names))
	*s = slices.DeleteFunc(*s, func(ent entry) bool {
		_, gone := slices.BinarySearch(sorted, ent.name.Value())
		return gone
	})
}
