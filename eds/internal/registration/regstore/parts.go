package regstore

import (
	"cmp"
	"maps"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// A request to Consul's API changes only a part of a registration, such as the status of one check or the maintenance
// mode, and its server copies the rest from a version that may be outdated. Each part is therefore a last-writer-wins
// register of its own. conflict.go still chooses one of two versions, which provides the ID and the State, and the
// winner then takes over each part for which the loser has a later value.
//
// The store knows only the names and stamps of the parts. Their values are in the Lease, which Options.Combine can edit.

// Part says when one part of a registration's contents got its value.
type Part struct {
	// The last request that stated the value. A request that repeats the value advances it in place, as it does History.
	Stated replica.Stamp `json:"Stated"`
	// When a server last changed the value because of an observation. It decides only between values with the same
	// statement, so an observation loses against every request that its server has missed.
	Observed replica.Stamp `json:"Observed,omitzero"`
}

func (p Part) compare(o Part) int {
	return cmp.Or(p.Stated.Compare(o.Stated), p.Observed.Compare(o.Observed))
}

// maxParts limits History.Parts. A Lease of MaxLeaseBytes has room for fewer checks than that.
const maxParts = 256

// CombineFunc returns the Member, Lease and Parts of a registration that has the named parts of other, and otherwise the
// contents of base. It must be deterministic and must not call the Store.
type CombineFunc func(base, other Registration, parts []string) (Request, error)

// partsAfter returns the stamps of the parts once req has been applied to prev, which may be nil. stamp is the time of
// the request.
func (req Request) partsAfter(prev *entry, stamp replica.Stamp) map[string]Part {
	if len(req.Parts) == 0 {
		return nil
	}
	continues := prev.isRegistered() && prev.name() == req.name() && prev.member.Service == req.Member.Service
	parts := make(map[string]Part, len(req.Parts))
	for name, isStated := range req.Parts {
		part := Part{Stated: stamp}
		if continues {
			part = cmp.Or(prev.Parts[name], Part{Stated: prev.Stated}) // An earlier release stamps only the whole record.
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

// sharesPartsWith reports whether the versions can be combined part by part, because one registrar has made both under
// the same name. Their IDs may differ, since a check update revives a refused registration with a new ID.
func (v version) sharesPartsWith(other version) bool {
	if len(v.Parts) == 0 || len(other.Parts) == 0 {
		return false
	}
	return v.service == other.service && v.name() == other.name() && v.By == other.By
}

// laterPartsOf returns the names of the parts that v, the winner of a conflict, should take over from loser.
//
// A server that has missed both a deregistration and the next registration applies requests for the new registration to
// its copy of the old one. A deregistered version therefore takes over parts too, and passes on those that were stated
// after the winner claimed the address. Otherwise the result would depend on the order in which the servers sync.
func (v version) laterPartsOf(loser version) (names []string) {
	if !v.sharesPartsWith(loser) {
		return nil
	}
	for name, part := range loser.Parts {
		belongsToOldRun := loser.isDeleted() && part.Stated.Compare(v.Claimed) <= 0
		if part.compare(v.Parts[name]) > 0 && !belongsToOldRun {
			names = append(names, name)
		}
	}
	return names
}

// mergeParts updates the current entry, which has just won against loser, with the parts for which loser has later
// values. If that changes the contents, the result is a new version. The caller holds mu.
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

// latestParts returns the later stamps from a and b for each of the given parts.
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
