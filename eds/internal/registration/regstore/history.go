package regstore

import (
	"cmp"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// History records what requests have stated about an address, as opposed to what servers have observed. Only requests
// advance it. An observation, such as "overdue" or "refused", gets a new Registration.Stamp but copies the History of
// the version that was observed, so it loses against every later request (see conflict.go).
//
// A request that changes nothing else updates the History in place, without a new Stamp and without being replicated.
// The other servers receive the updated History with the next version of the record. At the latest, this server writes
// one when it receives a conflicting version.
//
// Registrations that earlier releases have stored lack these fields. For such a record, both stamps count as
// Registration.Stamp, which results in plain last-writer-wins.
type History struct {
	// When the current holder claimed the address. That is the first request of an instance, and every registration
	// request without an instance, because any of those may come from a new process.
	Claimed replica.Stamp `json:"Claimed,omitzero"`
	// When a request last stated the contents of the record.
	Stated replica.Stamp `json:"Stated,omitzero"`
	// The latest deregistration requests, newest first.
	Ends []End `json:"Ends,omitempty"`
	// The instances that share this address, if several have registered the same service. See workers.go.
	Workers []Worker `json:"Workers,omitempty"`
	// The stamps of the parts of the contents by name, if requests change them separately. The map is replaced, never
	// modified. See parts.go.
	Parts map[string]Part `json:"Parts,omitempty"`
}

// End is a deregistration request. It says which registrations it applies to, because the server that received it may
// not have known the latest one.
type End struct {
	Service  string `json:"Service"`
	Instance string `json:"Instance,omitempty"` // The instance that deregistered, if it had a name.
	// True if the request did not specify an instance, so that it applies to every earlier registration of the service.
	All bool          `json:"All,omitempty"`
	At  replica.Stamp `json:"At"`
}

const (
	maxEnds = 16 // Limits History.Ends.
	// maxRequestDelay is how long after its deregistration a renewal of an instance may still be on its way.
	maxRequestDelay = time.Minute
)

// appliesTo reports whether the End deregisters the given holder of the address.
func (end End) appliesTo(service, instance string, claimed replica.Stamp) bool {
	if end.Service != service {
		return false
	}
	if end.All && claimed.Compare(end.At) < 0 {
		return true
	}
	isSameInstance := instance != "" && instance == end.Instance
	mayBeDelayedRequest := claimed.Wall < end.At.Wall+maxRequestDelay.Milliseconds()
	return isSameInstance && mayBeDelayedRequest
}

// hasEnded reports whether one of the Ends deregisters the given holder of the address.
func (h History) hasEnded(service, instance string, claimed replica.Stamp) bool {
	return slices.ContainsFunc(h.Ends, func(end End) bool { return end.appliesTo(service, instance, claimed) })
}

// mergeEnds returns the newest maxEnds of both lists in a new slice, keeping only the latest of any duplicates.
func mergeEnds(a, b []End) (merged []End) {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(x, y End) int { return y.At.Compare(x.At) })
	for _, end := range all {
		repeated := slices.ContainsFunc(merged, func(later End) bool {
			return later.Service == end.Service && later.Instance == end.Instance && later.All == end.All
		})
		if !repeated && len(merged) < maxEnds {
			merged = append(merged, end)
		}
	}
	return merged
}

// withHistory returns r with the stamps that a registration stored by an earlier release lacks.
func (r Registration) withHistory() Registration {
	r.Claimed = cmp.Or(r.Claimed, r.Stamp)
	r.Stated = cmp.Or(r.Stated, r.Stamp)
	return r
}

// length estimates the size of h's JSON.
func (h History) length() int {
	n := 2 * (12 + replica.StampLen)
	for _, end := range h.Ends {
		n += 50 + replica.StampLen + len(end.Service) + len(end.Instance)
	}
	for _, w := range h.Workers {
		n += 60 + len(w.Instance)
	}
	for name := range h.Parts {
		n += 2*(15+replica.StampLen) + len(name)
	}
	return n
}

// advanceClock moves the clock past all stamps in r, so that the next request here outranks them. The caller holds mu.
func (s *Store) advanceClock(r Registration) {
	s.clock.Observe(r.Stamp)
	s.clock.Observe(r.Claimed)
	s.clock.Observe(r.Stated)
	for _, end := range r.Ends {
		s.clock.Observe(end.At)
	}
	for _, part := range r.Parts {
		s.clock.Observe(part.Stated)
		s.clock.Observe(part.Observed)
	}
}

// recordStatement fills in the History of r, which req is about to store in place of prev. prev may be nil. isRenewal
// says that req leaves the contents as they are. The caller holds mu.
//
// Every request advances Stated, except an amendment (Request.Amends) by the same process that changes nothing. For
// Claimed, the first row that matches applies:
//
//	The request                   Claims the address
//	is the first for the address  yes
//	is an amendment               no
//	comes from a new process      yes
//	comes from a known worker     no, and the holder stays the holder
//	comes from a new instance     yes, and the previous holder becomes a worker
//	has no instance               yes, because it may come from a new process
//	comes from the holder         no
func (s *Store) recordStatement(now time.Time, r *Registration, req Request, prev *entry, isRenewal bool) {
	if prev == nil {
		stamp := s.clock.Next(now)
		r.History = History{Claimed: stamp, Stated: stamp, Parts: req.partsAfter(nil, stamp)}
		return
	}
	s.advanceClock(prev.Registration)
	stamp, sameProcess := s.clock.Next(now), prev.ID == r.ID
	if sameProcess || req.Amends {
		r.History = prev.History
	}
	r.Parts = req.partsAfter(prev, stamp)
	if !req.Amends || !sameProcess || !isRenewal {
		r.Stated = stamp
	}
	switch {
	case req.Amends:
	case !sameProcess:
		r.Claimed = stamp
	case prev.hasWorker(req.Instance):
		r.Instance = prev.Instance
		r.Workers = prev.workersAfterRenewal(req.Instance, now)
	case req.Instance != prev.Instance:
		r.Claimed = stamp
		r.Workers = prev.workersAfterTakeover(req.Instance, now)
	case req.Instance == "":
		r.Claimed = stamp
	}
}

// recordRenewal updates the History of e for a request that changes nothing. Such a request still has to outrank
// whatever an unreachable server was told before it, so it is saved if there are other servers. The caller holds mu.
func (s *Store) recordRenewal(now time.Time, e *entry, req Request) {
	if req.ViaAgent { // An agent's requests are ordered by session instead.
		return
	}
	lead, hasPeers := s.opts.ClockLead()
	stamp := replica.UnsharedStamp(now, lead, s.opts.Self)
	e.Parts = req.partsAfter(e, stamp)
	if !req.Amends {
		e.Stated = replica.Later(e.Stated, stamp)
	}
	switch {
	case req.Amends: // An amendment does not claim the address.
	case e.hasWorker(req.Instance):
		e.Workers = e.workersAfterRenewal(req.Instance, now)
	case req.Instance == "":
		e.Claimed = replica.Later(e.Claimed, stamp)
	}
	if hasPeers {
		s.markUnsaved(e.Addr)
	}
}
