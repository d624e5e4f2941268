package registry

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// RequestHold is a period in which Envoys make requests wait, because a service with the setting "hold" has lost its
// last endpoint. The zero value means that there is none. It is unrelated to the guard, which holds endpoints.
type RequestHold struct {
	Until  time.Time
	Length time.Duration
}

// IsActive reports whether requests wait.
func (h RequestHold) IsActive() bool { return h.Length > 0 }

func (h RequestHold) hasExpired(now time.Time) bool { return h.IsActive() && !now.Before(h.Until) }

// HoldTime returns how long requests will wait if s loses its last endpoint, or zero if they will not.
func (s *Service) HoldTime() time.Duration {
	if s.forbidsHold() {
		return 0
	}
	return s.HTTPSettings.HoldTime()
}

// MayHold reports whether the cluster of s must be able to hold requests. A hold can outlast the setting, and its stand-in
// must never outlast its part of the cluster.
func (s *Service) MayHold() bool { return s.HoldTime() > 0 || s.RequestHold.IsActive() }

// HoldObstacle returns why no Envoy may hold the requests for s, whatever its setting "hold" says, or else "".
func (s *Service) HoldObstacle() string {
	if s.Protocol == fleet.ProtocolH2 { // A request whose caller has given up would still reach the endpoint.
		return "requests for an h2 service cannot wait"
	}
	return ""
}

// forbidsHold reports whether an operator has turned the setting off, or the service has a HoldObstacle.
func (s *Service) forbidsHold() bool {
	isTurnedOff := s.Settings != nil && s.Settings.Hold != "" && s.Settings.HoldTime() == 0
	return isTurnedOff || s.HoldObstacle() != ""
}

// nextRequestHold returns the hold of a service that has no endpoint in service. The first row that matches applies:
//
//	Situation                                           Hold
//	It is forbidden, or its time has passed             none
//	It is active                                        unchanged, so that a release that never starts is held once
//	The server is starting, and has served nothing      none
//	An endpoint that was served has just stopped        a new one, if the service had the setting until now
//
// The length comes from the last Snapshot, because a successor without the setting may already have taken the address.
func (s *Service) nextRequestHold(now time.Time, last *Snapshot) RequestHold {
	before, _ := last.Find(s.Name)
	switch length := before.HoldTime(); {
	case s.forbidsHold(), before.RequestHold.hasExpired(now):
		return RequestHold{}
	case before.RequestHold.IsActive():
		return before.RequestHold
	case !last.Knowledge.HasSettled():
		return RequestHold{}
	case length > 0 && s.hasStoppedSince(&before):
		return RequestHold{Until: now.Add(length), Length: length}
	}
	return RequestHold{}
}

// nextHoldEnd returns the value of HoldEndedAt, once s.RequestHold has been decided.
func (s *Service) nextHoldEnd(now time.Time, last *Snapshot) time.Time {
	before, _ := last.Find(s.Name)
	if before.RequestHold.IsActive() && !s.RequestHold.IsActive() {
		return now
	}
	return before.HoldEndedAt
}

// WasHeldRecently reports whether the latest load reports can cover a hold. Their failed attempts then show no fault,
// because a failed attempt and its retry are how a request gets into a hold.
func (s *Service) WasHeldRecently(now time.Time) bool {
	hasJustEnded := !s.HoldEndedAt.IsZero() && now.Sub(s.HoldEndedAt) < loadstats.MaxEvidenceAge
	return s.RequestHold.IsActive() || hasJustEnded
}

// hasStoppedSince reports whether an endpoint that before served has stopped or failed, as opposed to being taken out of
// service by an operator.
func (s *Service) hasStoppedSince(before *Service) bool {
	for served := range before.EachServed() {
		ep := s.FindCurrent(served)
		isReplaced := ep == nil && served.Source == Gossip
		hasStopped := ep != nil && !ep.IsInMaintenance() && (ep.IsLeaving() || ep.IsDown())
		if isReplaced || hasStopped {
			return true
		}
	}
	return false
}
