package regstore

import (
	"cmp"
	"maps"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// This file merges concurrent changes to different parts of one registration. A part is something that a request to
// Consul's API changes separately, such as the status of one check or the maintenance mode.
//
// For example, an operator turns on maintenance at server A while the application updates a check at server B. Each server
// writes a whole record, and copies the other part from its outdated version. If the later record simply won, one change
// would be lost. Each part is therefore a last-writer-wins register of its own. conflict.go still chooses the winner of two
// versions, which provides the ID and the State. mergeParts then copies each part for which the loser has a later value.
//
// A request states a part if it gives the part's value, whether or not that value is new. The store knows only the names
// and stamps of the parts. Their values are in the Lease, which Options.Combine can edit.

// Part says when one part of a registration's contents got its value.
type Part struct {
	// The time of the last request that stated the value. A request that only repeats the value updates this stamp without
	// creating a new version of the record. See History.
	Stated replica.Stamp `json:"Stated"`
	// When a server last changed the value by itself, because of what it observed. It only breaks a tie in Stated, so an
	// observation never outranks a request that its server had not received yet.
	Observed replica.Stamp `json:"Observed,omitzero"`
}

// compare returns a positive number if p has the later value, and a negative one if o has.
func (p Part) compare(o Part) int {
	return cmp.Or(p.Stated.Compare(o.Stated), p.Observed.Compare(o.Observed))
}

// maxParts limits History.Parts. A Lease of MaxLeaseBytes has room for fewer checks than that.
const maxParts = 256

// CombineFunc returns the Member, Lease and Parts of a registration that has the named parts of other, and otherwise the
// contents of base. It must be deterministic and must not call the Store.
type CombineFunc func(base, other Registration, parts []string) (Request, error)

// partsAfter returns the stamps of the parts once req has been applied to prev, which may be nil. The parts that req states
// get stamp, the time of the request. The others keep their stamps from prev, unless req begins another registration.
func (req Request) partsAfter(prev *entry, stamp replica.Stamp) map[string]Part {
	if len(req.Parts) == 0 {
		return nil
	}
	isSameRegistration := prev.isRegistered() && prev.name() == req.name() && prev.member.Service == req.Member.Service
	parts := make(map[string]Part, len(req.Parts))
	for name, isStated := range req.Parts {
		part := Part{Stated: stamp}
		if isSameRegistration {
			part = cmp.Or(prev.Parts[name], Part{Stated: prev.Stated}) // Older stored records have no Parts.
		}
		if isStated && stamp.Compare(part.Stated) > 0 {
			part = Part{Stated: stamp}
		}
		parts[name] = part
	}
	return parts
}

// partsAfterObservation returns a copy of h.Parts in which the named parts were last observed at stamp.
func (h History) partsAfterObservation(names []string, stamp replica.Stamp) map[string]Part {
	parts := maps.Clone(h.Parts)
	for _, name := range names {
		if part, known := parts[name]; known {
			parts[name] = Part{Stated: part.Stated, Observed: stamp}
		}
	}
	return parts
}

// lastStatement returns the time of the latest request for the record or any of its parts.
func (h History) lastStatement() replica.Stamp {
	last := h.Stated
	for _, part := range h.Parts {
		last = replica.Later(last, part.Stated)
	}
	return last
}

// canMergePartsWith reports whether the versions can be merged part by part. They can if the same caller has registered both,
// for the same service and under the same name. Their IDs may differ, because a check update gives a new ID to a
// registration that had ended when its port refused connections.
func (v version) canMergePartsWith(other version) bool {
	if len(v.Parts) == 0 || len(other.Parts) == 0 {
		return false
	}
	return v.service == other.service && v.name() == other.name() && v.By == other.By
}

// laterPartsOf returns the names of the parts that v, the winner of a conflict, should take over from loser.
//
// A tombstone takes over parts and passes them on too. Suppose that an application deregisters and registers again, and
// server B misses both. B then applies a check update for the new registration to its copy of the old one. If the
// deregistration reaches B first, the tombstone must keep that update, or the result would depend on the order in which the
// servers sync. It passes on only the parts that were stated after the winner claimed the address, because the others
// belong to the old registration.
func (v version) laterPartsOf(loser version) (names []string) {
	if !v.canMergePartsWith(loser) {
		return nil
	}
	for name, part := range loser.Parts {
		belongsToOldRegistration := loser.isDeleted() && part.Stated.Compare(v.Claimed) <= 0
		if part.compare(v.Parts[name]) > 0 && !belongsToOldRegistration {
			names = append(names, name)
		}
	}
	return names
}

// mergeParts updates the current entry, which has just won against loser, with the parts for which loser has later
// values. If that changes the contents, it writes and replicates a new version. Otherwise it only saves the later stamps. The
// caller holds mu.
func (s *Store) mergeParts(now time.Time, loser version) {
	e := s.entries.Get(loser.Addr)
	later := version{e.Registration, e.member.Service}.laterPartsOf(loser)
	if len(later) == 0 || s.opts.Combine == nil {
		return
	}
	var r Registration
	combined, err := s.opts.Combine(e.Registration, loser.Registration, later)
	if err == nil {
		r, err = e.withContents(now, combined.Member, combined.Lease)
	}
	if err == nil {
		r.Parts = latestParts(combined.Parts, e.Parts, loser.Parts)
		if r.hasSameContent(e.Registration) {
			e.Parts = r.Parts
			s.markUnsaved(e.Addr)
			return
		}
		err = s.write(now, r, writeOptions{replicate: true, amendmentStamp: s.amendmentStamp(now, e)})
	}
	if err != nil {
		s.opts.Logger.Warn("cannot combine the changes that two EDS servers have made to a registration; keeping the "+
			"later version", "service", e.member.Service, "address", e.Addr, "err", err)
	}
}

// latestParts returns, for each key of names, the later of its stamps in a and b.
func latestParts(names map[string]bool, a, b map[string]Part) map[string]Part {
	parts := make(map[string]Part, len(names))
	for name := range names {
		parts[name] = a[name]
		if b[name].compare(a[name]) > 0 {
			parts[name] = b[name]
		}
	}
	return parts
}
