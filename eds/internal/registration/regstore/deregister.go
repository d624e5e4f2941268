package regstore

import (
	"net/netip"
	"time"
)

// Deregistration is a request to end a registration.
type Deregistration struct {
	Service  string
	Addr     netip.AddrPort
	Actor    string // Empty for an operator, who may deregister anything.
	Instance string // If set, the request only applies to this instance.
}

// Outcome says what a Deregistration did.
type Outcome int

// The outcomes of a Deregistration.
const (
	NotRegistered Outcome = iota // The service has no registration at the address.
	Ended                        // The endpoint has started to drain.
	AlreadyEnded                 // An earlier request has started the drain.
	Kept                         // Another instance holds the address, so the endpoint is not affected.
)

// End starts draining a registration, and the observation Drained completes the drain. It returns the registration that the request
// applied to. The request is recorded even if it has no effect here, because another server may have a later
// registration to which it applies.
func (s *Store) End(d Deregistration) (Registration, Outcome, error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries.Get(d.Addr)
	if e == nil || e.member.Service != d.Service && (d.Instance == "" || d.Instance == e.Instance) {
		return Registration{}, NotRegistered, nil
	}
	isHolder := d.Instance == "" || d.Instance == e.Instance
	if err := e.CheckDeregister(d.Actor); err != nil {
		if isHolder {
			return Registration{}, NotRegistered, err
		}
		return e.Registration, Kept, nil
	}
	// The request ends nothing here, but may matter when replicas merge. It is recorded only if it comes from an
	// operator or the registrar, so that other senders cannot add entries to the registration's history.
	if !isHolder || !e.isRegistered() {
		if d.Actor == "" || d.Actor == e.By {
			s.recordEnd(now, e, d)
		}
		if !isHolder && (e.isRegistered() || e.member.Service != d.Service) {
			return e.Registration, Kept, nil
		}
		return e.Registration, AlreadyEnded, nil
	}
	s.recordEnd(now, e, d)
	if next, ok := s.handOver(now, e.Registration, d.Service); ok {
		s.republish(now, next)
		return next, Kept, nil
	}
	s.apply(now, e, deregistered)
	prev := e.Registration
	prev.LastRequest = e.lastRequest.UTC()
	return prev, Ended, nil
}

// Deregister is like End for a request without an instance. It reports false if the service has no registration at
// addr.
func (s *Store) Deregister(service string, addr netip.AddrPort, actor string) (prev Registration, known bool, err error) {
	prev, outcome, err := s.End(Deregistration{Service: service, Addr: addr, Actor: actor})
	return prev, outcome != NotRegistered, err
}

// recordEnd adds d to the History of e. The caller holds mu.
func (s *Store) recordEnd(now time.Time, e *entry, d Deregistration) {
	s.advanceClock(e.Registration)
	end := End{Service: d.Service, Instance: d.Instance, At: s.clock.Next(now)}
	if d.Instance == "" {
		end.All, end.Instance = true, e.Instance
	}
	e.Ends, e.Workers = mergeEnds(e.Ends, []End{end}), e.workersWithout(d.Instance)
	s.markUnsaved(e.Addr)
}

// Drains returns the draining registrations that this server has to complete: those whose deregistration it received, and
// those of servers that are no longer running.
func (s *Store) Drains() (list []Registration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range s.draining {
		if s.writerOf(e) != livePeer {
			list = append(list, e.Registration)
		}
	}
	return list
}
