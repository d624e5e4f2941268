package regstore

import (
	"net/netip"
	"time"
)

// Deregistration is a request to end a registration.
type Deregistration struct {
	Service   string
	Addr      netip.AddrPort
	Actor     string // Empty for an operator, who may deregister anything.
	Instance  string // If set, the request only applies to this instance.
	Elsewhere Sighting
}

// Outcome says what a Deregistration did.
type Outcome int

// The outcomes of a Deregistration.
const (
	NotRegistered Outcome = iota // The service has no registration at the address.
	Ended                        // The endpoint has started to drain.
	AlreadyEnded                 // An earlier request has started the drain.
	Kept                         // Another instance holds the address, so the endpoint is not affected.
	// Like Kept, but no server is known to have a sign of life from that instance, so it may have exited.
	KeptForSilentHolder
)

// End starts draining a registration, and the observation Drained completes the drain. It returns the registration that the request
// applied to. The request is recorded even if it has no effect here, because another server may have a later
// registration to which it applies.
//
// A request is for the holder unless it specifies another instance. An instance that has outlived the holder counts as
// the holder. The first row that matches applies:
//
//	The request is for  Condition                                         Recorded  Outcome
//	anybody             the address is unknown                            no        NotRegistered
//	the holder          the address belongs to another service            no        NotRegistered
//	the holder          another registrar still renews the registration   no        an error
//	another instance    another registrar still renews the registration   no        Kept
//	another instance    the holder is registered, or of another service   (*)       Kept, or KeptForSilentHolder
//	anybody             the holder has already deregistered               (*)       AlreadyEnded
//	the holder          a live worker can take over                       yes       Kept
//	the holder                                                            yes       Ended
//
// (*) Only if the request comes from an operator or the registrar, so that other senders cannot add entries to the
// registration's history.
func (s *Store) End(d Deregistration) (Registration, Outcome, error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries.Get(d.Addr)
	if e == nil {
		return Registration{}, NotRegistered, nil
	}
	isOtherService := e.member.Service != d.Service
	replacesHolder := !isOtherService && s.hasOutlivedHolder(now, e.Registration, d)
	isHolder := d.Instance == "" || d.Instance == e.Instance || replacesHolder
	mayBeRecorded := d.Actor == "" || d.Actor == e.By
	switch denied := e.CheckDeregister(d.Actor); {
	case isHolder && isOtherService:
		return Registration{}, NotRegistered, nil
	case isHolder && denied != nil:
		return Registration{}, NotRegistered, denied
	case denied != nil:
		return e.Registration, Kept, nil
	case !isHolder && (e.isRegistered() || isOtherService):
		if mayBeRecorded {
			s.recordEnd(now, e, d)
		}
		return e.Registration, s.keptOutcome(now, e.Registration, d), nil
	case !e.isRegistered():
		if mayBeRecorded {
			s.recordEnd(now, e, d)
		}
		return e.Registration, AlreadyEnded, nil
	}
	s.recordEnd(now, e, d)
	if next, ok := s.handOver(now, e.Registration, d.Service, d.Elsewhere); ok {
		_ = s.write(now, next, writeOptions{replicate: true})
		return next, Kept, nil
	}
	if replacesHolder {
		// The previous holder has not deregistered, so it must be able to register again if it is alive after all.
		e.Instance = d.Instance
	}
	s.apply(now, e, deregistered)
	prev := e.Registration
	prev.LastRequest = e.lastRequest.UTC()
	return prev, Ended, nil
}

// recordEnd adds d to the History of e. The caller holds mu.
func (s *Store) recordEnd(now time.Time, e *entry, d Deregistration) {
	s.advanceClock(e.Registration)
	end := End{Service: d.Service, Instance: d.Instance, At: s.clock.Next(now)}
	if d.Instance == "" {
		end.All = true
		end.Instance = e.Instance
	}
	e.Ends = mergeEnds(e.Ends, []End{end})
	e.Workers = e.workersWithout(d.Instance)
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
