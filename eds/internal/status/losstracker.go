package status

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

const (
	lossWindow        = time.Minute      // Endpoints that go down within this time count as one loss.
	lossProblemPeriod = 10 * time.Minute // A loss is a problem for this long, and then becomes a note.
	// A loss is no longer shown after this long.
	lossNotePeriod = time.Hour
)

// LossTracker compares successive Snapshots to find out which endpoints each service has lost. An endpoint is lost if
// it goes down unexpectedly, rather than shutting down or being removed by an operator. A loss ends when the service is
// back to its previous size, whether or not the addresses are the same.
//
// For example, if 4 of 10 endpoints crash, the service has a major Loss with a PreviousSize of 10. If an operator then
// drains another, PreviousSize becomes 9, so the loss ends once 9 endpoints are working. The same applies if the
// operator drains a crashed endpoint, once that endpoint is healthy again.
//
// A LossTracker has no clock of its own, and is not safe for concurrent use.
type LossTracker struct {
	// IsRevoked reports whether a member was cut off because its machine is revoked, which is not a loss. It may be nil.
	IsRevoked func(*fleet.Member) bool

	last   *registry.Snapshot // The latest Snapshot that was ready and not isolated.
	losses Losses

	replacements earlyReplacements
}

// NewLossTracker returns a LossTracker that starts from the losses saved before a restart. It takes ownership of the
// map, which may be nil.
func NewLossTracker(saved map[string]*observed.Loss) LossTracker {
	return LossTracker{losses: Losses{ByService: saved}}
}

// Losses records the endpoints that services have lost unexpectedly and that have not been replaced.
type Losses struct {
	TrackedSince time.Time                 // When tracking began. Earlier losses are unknown.
	ByService    map[string]*observed.Loss // Neither the map nor its values are ever modified.
}

// Departed returns the lost endpoints of s that are no longer in s.Endpoints and have not been replaced.
func (l Losses) Departed(s *registry.Service, now time.Time) (list []*registry.Endpoint) {
	lost := l.ByService[s.Name]
	if lost == nil || now.Sub(lost.Since) > lossNotePeriod {
		return nil
	}
	for _, addr := range lost.LostAddrs {
		if e := findByAddr(s.Departed, addr); e != nil && len(s.EndpointsAt(addr)) == 0 {
			list = append(list, e)
		}
	}
	return list
}

// Observe compares snap with the previous Snapshot and returns the current losses.
func (t *LossTracker) Observe(now time.Time, snap *registry.Snapshot) Losses {
	if !snap.Knowledge.MayConcludeDeath() {
		return t.losses
	}
	lost := maps.Clone(t.losses.ByService) // Copy on write, because readers may still hold the previous map.
	if t.last == nil {
		t.last = new(registry.Snapshot)
		t.losses.TrackedSince = now
		t.replacements = make(earlyReplacements)
		// A saved loss may be of a service that has disappeared since.
		maps.DeleteFunc(lost, func(service string, _ *observed.Loss) bool {
			_, known := snap.Find(service)
			return !known
		})
	}
	isExcused := func(s *registry.Service, e *registry.Endpoint) bool {
		m, known := snap.Member(e.ID)
		if !known {
			m, known = t.last.Member(e.ID)
		}
		if !known {
			return false
		}
		if t.IsRevoked != nil && t.IsRevoked(m) {
			return true
		}
		return t.replacements.claim(now, s, e, m)
	}
	registry.ForEachChange(t.last.Services, snap.Services, func(was, current *registry.Service) {
		if current == nil {
			delete(lost, was.Name)
			delete(t.replacements, was.Name)
			return
		}
		before := lost[current.Name]
		hasLoss := before != nil
		if !hasLoss {
			before = new(observed.Loss)
		} else if now.Sub(before.Since) <= lossNotePeriod {
			t.replacements[current.Name] = now // New endpoints make up for the existing loss.
		}
		after, isMissing := updateLoss(*before, now, hasLoss, lastWorking(*before, was, current), current, isExcused)
		if !isMissing {
			delete(lost, current.Name)
			return
		}
		if lost == nil {
			lost = make(map[string]*observed.Loss)
		}
		lost[current.Name] = &after
	})
	t.last = snap
	t.losses.ByService = lost
	return t.losses
}

// lastWorking returns the endpoints that were working before a change of the service, sorted by address. It includes
// those that seemed to shut down and have now turned out to have crashed, because "rollcall run" announces a crash and
// its own departure in separate messages. was may be nil.
func lastWorking(l observed.Loss, was, current *registry.Service) []*registry.Endpoint {
	list := workingEndpoints(was)
	if was == nil {
		return list
	}
	for e := range current.Each() {
		if !e.Crashes.IsFinal() || e.Crashes.NeverHealthy || slices.Contains(l.LostAddrs, e.Addr) {
			continue
		}
		before := was.FindCurrent(e)
		if before != nil && before.IsLeaving() {
			list = append(list, before)
			slices.SortFunc(list, func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) })
		}
	}
	return list
}

// isRecentLoss reports whether newly lost endpoints still belong to l. A major loss is recent for longer than a minor one.
func isRecentLoss(l observed.Loss, now time.Time) bool {
	if l.IsMajor {
		return now.Sub(l.Since) <= lossProblemPeriod
	}
	return now.Sub(l.Since) <= lossWindow
}

// updateLoss returns the loss after a change of the service, and false if no endpoint is missing any more. It takes the
// endpoints that were working before the change, and the service after it. If hasLoss is false, the service had no loss
// so far and l is the zero value. isExcused reports whether an endpoint that went down does not count as lost.
//
//	The endpoint was  and now                                It moves to   PreviousSize
//	lost              works                                  neither list
//	removed           works                                  neither list  grows by one
//	lost              turns out to have shut down            RemovedAddrs  shrinks by one
//	working           was removed on purpose, or is excused  RemovedAddrs  shrinks by one
//	working           is down                                LostAddrs
//	lost              is healthy, but drained                RemovedAddrs  shrinks by one
//
// A newly lost endpoint joins the existing loss if that is recent, and otherwise starts a new one.
func updateLoss(
	l observed.Loss,
	now time.Time,
	hasLoss bool,
	previous []*registry.Endpoint,
	current *registry.Service,
	isExcused func(*registry.Service, *registry.Endpoint) bool,
) (observed.Loss, bool) {
	working := workingEndpoints(current)
	var newlyRemoved []netip.AddrPort
	isWorking := func(addr netip.AddrPort) bool { return findByAddr(working, addr) != nil }
	lostAddrs := slices.DeleteFunc(slices.Clone(l.LostAddrs), isWorking)
	removedEarlier := slices.DeleteFunc(slices.Clone(l.RemovedAddrs), isWorking)
	// Endpoints that were removed on purpose and have returned count towards the previous size again.
	l.PreviousSize += len(l.RemovedAddrs) - len(removedEarlier)
	wasMissing := len(lostAddrs)
	// An agent may learn only after an exit that the container was stopped on purpose.
	lostAddrs = slices.DeleteFunc(lostAddrs, func(addr netip.AddrPort) bool {
		stopped := hasLeft(current, addr)
		if stopped {
			newlyRemoved = append(newlyRemoved, addr)
		}
		return stopped
	})
	hasNewlyLost := false
	slicediff.SortedPointers(previous, working, func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) },
		func(e, stillWorking *registry.Endpoint) {
			switch {
			case stillWorking != nil:
			case wasRemovedOnPurpose(current, e), isExcused(current, e):
				newlyRemoved = append(newlyRemoved, e.Addr)
			default:
				// Only the first endpoint that is lost in this update can start a new loss.
				if !hasNewlyLost && (!hasLoss || !isRecentLoss(l, now)) {
					l = observed.Loss{Since: now, PreviousSize: len(previous)}
					lostAddrs = nil
					removedEarlier = nil
				}
				hasNewlyLost = true
				hasLoss = true
				lostAddrs = append(lostAddrs, e.Addr)
			}
		})
	lostAddrs, drained := splitOffDrained(current, l.Since, lostAddrs, slices.Concat(removedEarlier, newlyRemoved))
	newlyRemoved = append(newlyRemoved, drained...)
	l.LostAddrs = lostAddrs
	l.RemovedAddrs = append(removedEarlier, newlyRemoved...)
	l.PreviousSize -= len(newlyRemoved)
	// New endpoints make up for lost ones, even at other addresses.
	missing := min(l.PreviousSize-len(working), len(lostAddrs))
	lacksOneThird := 3*missing >= l.PreviousSize
	shrankByRemoval := len(lostAddrs) < wasMissing && len(newlyRemoved) > 0
	switch {
	case shrankByRemoval && !lacksOneThird:
		l.IsMajor = false // Without the endpoints that were stopped on purpose, the loss was never major.
	case hasNewlyLost && lacksOneThird:
		l.IsMajor = true
	}
	return l, hasLoss && missing > 0
}

// splitOffDrained finds the lost endpoints of s that are healthy again, but out of service because an operator has
// taken them out. Such an endpoint is at its old address, or at another port of the same IP address if its process has
// started after the loss began. It returns the addresses that are still lost, and the current addresses of the others.
// The addresses in removed are already accounted for.
func splitOffDrained(
	s *registry.Service,
	since time.Time,
	lost, removed []netip.AddrPort,
) (stillLost, drained []netip.AddrPort) {
	if len(lost) == 0 {
		return lost, nil
	}
	for _, e := range s.Endpoints {
		// Maintenance makes a running endpoint unhealthy, whatever its checks say.
		isRunning := e.State == registry.StateHealthy || (e.State == registry.StateUnhealthy && e.IsInMaintenance())
		if !isRunning || !isExcludedByOperator(s, e) || slices.Contains(removed, e.Addr) {
			continue
		}
		i := slices.Index(lost, e.Addr)
		if i < 0 && e.Started.After(since) {
			i = slices.IndexFunc(lost, func(addr netip.AddrPort) bool { return addr.Addr() == e.Addr.Addr() })
		}
		if i >= 0 {
			lost = slices.Delete(lost, i, i+1)
			drained = append(drained, e.Addr)
		}
	}
	return lost, drained
}

// workingEndpoints returns the endpoints of s that are in service and not down, sorted by address. s may be nil.
func workingEndpoints(s *registry.Service) []*registry.Endpoint {
	if s == nil {
		return nil
	}
	return slices.DeleteFunc(s.Served(), (*registry.Endpoint).IsDown)
}

// hasLeft reports whether the last endpoint of s at addr has shut down normally.
func hasLeft(s *registry.Service, addr netip.AddrPort) bool {
	e := findByAddr(s.Endpoints, addr)
	if e == nil {
		e = findByAddr(s.Departed, addr)
	}
	return e != nil && e.State == registry.StateLeft
}

func findByAddr(sorted []*registry.Endpoint, addr netip.AddrPort) *registry.Endpoint {
	i, found := slices.BinarySearchFunc(sorted, addr, func(e *registry.Endpoint, addr netip.AddrPort) int {
		return e.Addr.Compare(addr)
	})
	if !found {
		return nil
	}
	return sorted[i]
}

// wasRemovedOnPurpose reports whether e, which used to be in service, was removed by an operator, shut down normally,
// or was replaced by another process at the same address.
func wasRemovedOnPurpose(s *registry.Service, e *registry.Endpoint) bool {
	if current := s.FindCurrent(e); current != nil {
		return !current.IsDown() || isExcludedByOperator(s, current)
	}
	return e.Source == registry.Manual || len(s.EndpointsAt(e.Addr)) > 0
}
