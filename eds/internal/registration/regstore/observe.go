package regstore

import (
	"math"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// AnyRevision is the revision of an observation about the process itself, such as its exit, which is true whatever has
// happened to its record. The ID in the endpoint's key keeps it from applying to another process.
const AnyRevision uint64 = math.MaxUint64

// Observe applies an observation to an endpoint's registration, if there is one. revision is the revision of the Store
// that the observation was derived from, such as Snapshot.RegistrationRevision. If the registration has changed since
// then, Observe drops the observation and reports that it is outdated.
func (s *Store) Observe(endpoint probe.Key, revision uint64, o Observation) (isOutdated bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entryOf(endpoint)
	if e == nil {
		return false
	}
	if e.revision > revision {
		return true
	}
	s.apply(time.Now(), e, o)
	return false
}

// apply stores the result of transition. It may replace e with a new entry. The caller holds mu.
func (s *Store) apply(now time.Time, e *entry, o Observation) {
	prev := e.liveness()
	next, isNewVersion := transition(prev, o, circumstances{
		now:       now,
		writer:    s.writerOf(e),
		isHeld:    s.isHeld(e),
		hasOwnTTL: e.TTL != 0,
		viaAgent:  e.ViaAgent,
	})
	e.refusedAt = next.refusedAt
	if e.refusedSinceRenewal() {
		s.unpark(e)
	}
	e.doubts = next.doubts
	changesMember := next.isSuspected() != prev.isSuspected() || next.outage != prev.outage
	switch {
	case isNewVersion:
		r := e.Registration
		r.State = next.state
		r.Since = next.since
		r.Vanished = next.vanished
		_ = s.write(now, r, writeOptions{replicate: true, restartLease: true})
	case changesMember:
		_ = s.write(now, e.Registration, writeOptions{})
	}
}

func (e *entry) liveness() liveness {
	return liveness{
		state:     e.State,
		since:     e.Since,
		vanished:  e.Vanished,
		refusedAt: e.refusedAt,
		doubts:    e.doubts,
	}
}

// isActive reports whether e exists, has not ended, and is neither suspected nor withdrawn.
func (e *entry) isActive() bool { return e != nil && e.liveness().isActive() }

// doubtsAbout returns what remains of the doubts about e when r replaces it. e may be nil.
func (e *entry) doubtsAbout(r Registration) doubts {
	if e == nil || e.ID != r.ID {
		return doubts{}
	}
	d := e.remainingIn(r.State)
	if r.Stated.Compare(e.Stated) > 0 { // The application has sent a request since.
		d.suspectedAt = time.Time{}
		d.denials = 0
	}
	return d
}

// writerOf returns who wrote e. The caller holds mu.
func (s *Store) writerOf(e *entry) writer {
	switch {
	case e.Stamp.Server == s.opts.Self:
		return thisServer
	case s.liveServers[e.Stamp.Server]:
		return livePeer
	default:
		return absentPeer
	}
}

// isHeld reports whether the application or agent of e keeps a request open to this server. The caller holds mu.
func (s *Store) isHeld(e *entry) bool { return s.holds[probe.Key{ID: e.ID, Addr: e.Addr}].requests > 0 }

// Suspects returns the suspected endpoints, and the Store's revision. The caller should ask the other servers about them
// every second, and pass their opinions to Observe.
func (s *Store) Suspects() (endpoints []probe.Key, revision uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range s.suspects {
		endpoints = append(endpoints, probe.Key{ID: e.ID, Addr: e.Addr})
	}
	return endpoints, s.revision
}
