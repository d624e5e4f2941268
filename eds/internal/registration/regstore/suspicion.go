package regstore

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// A firewall that rejects this server's connections makes every port look closed, and also keeps this server from
// asking the others. A refusal therefore ends a registration for the whole fleet only if the other servers have
// confirmed it, or if there are none. Otherwise the endpoint is suspected: this server treats the registration as
// ended, but neither saves nor replicates that. It keeps asking, until another server reaches the endpoint or confirms
// the refusal.

// SecondOpinion is the result of asking the other EDS servers to connect to an endpoint.
type SecondOpinion int

// The possible second opinions.
const (
	NoPeers    SecondOpinion = iota // There is no other server to ask.
	Reached                         // Another server has connected to the endpoint.
	NotReached                      // Every live server has tried and failed.
	Unanswered                      // Some server could not be asked.
)

// denialsToConfirm is how many times in a row the other servers must fail to reach a suspected endpoint. One is not
// enough, because a server that has just come back may not have received the registration yet.
const denialsToConfirm = 5

// suspicion is this server's own evidence that an endpoint is dead. It is neither saved nor replicated.
type suspicion struct {
	lacksSecondOpinion bool      // The other servers could not be asked about the last failure.
	suspectedAt        time.Time // When the port refused a connection without confirmation. Zero if it is not suspected.
	denials            int       // Consecutive NotReached opinions since then.
}

func (s suspicion) isSuspected() bool { return !s.suspectedAt.IsZero() }

// isActive reports whether e exists, has not ended, and is neither suspected nor withdrawn.
func (e *entry) isActive() bool {
	return e != nil && !e.State.isEnded() && !e.isSuspected() && !e.isWithdrawn()
}

// RecordSecondOpinion records what the other servers said about an endpoint that this server has failed to reach.
func (s *Store) RecordSecondOpinion(endpoint probe.Key, opinion SecondOpinion) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entryOf(endpoint)
	switch {
	case e == nil:
	case !e.isSuspected():
		e.lacksSecondOpinion = opinion == Unanswered
	case opinion == Unanswered:
		e.denials = 0
	case opinion == Reached:
		// lacksSecondOpinion stays set, because an outdated Snapshot may still show the endpoint as dead.
		s.setSuspected(time.Now(), e, time.Time{})
	case opinion == NotReached && e.denials+1 < denialsToConfirm:
		e.denials++
	default:
		s.setState(time.Now(), e, Refused)
	}
}

// Suspects returns the suspected endpoints. The caller should ask the other servers about them every second, and pass
// the results to RecordSecondOpinion.
func (s *Store) Suspects() (endpoints []probe.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range s.suspects {
		endpoints = append(endpoints, probe.Key{ID: e.ID, Addr: e.Addr})
	}
	return endpoints
}

// presumeDead ends e because its port has refused a connection, or suspects it if that is not confirmed. The caller
// holds mu.
func (s *Store) presumeDead(now time.Time, e *entry) {
	if e.lacksSecondOpinion {
		s.setSuspected(now, e, now.UTC())
	} else {
		s.setState(now, e, Refused)
	}
}

// setSuspected starts to suspect e at the given time, or stops if that is zero. The caller holds mu.
func (s *Store) setSuspected(now time.Time, e *entry, at time.Time) {
	e.suspectedAt, e.denials, e.refusedAt = at, 0, time.Time{}
	_ = s.put(now, e.Registration) // The record was valid before, so this cannot fail.
	s.entries.Get(e.Addr).leaseClock = e.leaseClock
}

// suspicionOf returns what remains of the suspicion about e when r replaces it. e may be nil.
func (e *entry) suspicionOf(r Registration) suspicion {
	switch {
	case e == nil || e.ID != r.ID || r.State.isEnded():
		return suspicion{}
	case r.Stated.Compare(e.Stated) > 0: // The application has sent a request since.
		return suspicion{lacksSecondOpinion: e.lacksSecondOpinion}
	default:
		return e.suspicion
	}
}

// view returns the registration as this server's registry should see it.
func (s suspicion) view(r Registration) Registration {
	if s.isSuspected() {
		r.State, r.Since, r.Vanished = Refused, s.suspectedAt, false
	}
	return r
}
