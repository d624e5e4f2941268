package route

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// ReservedFor is how long a service remains a route's holder after its last member has gone. A rival may serve the route
// meanwhile, but only as a stand-in, so that a restart or a reboot does not give the route away.
const ReservedFor = 10 * time.Minute

// absences says since when each holder has not been alive, by this server's clock. An entry outlives its reservation for
// as long as its service is the previous or the recorded holder, because the reservation would otherwise begin again.
type absences map[Holder]time.Time

// reserveRoutes keeps the holders that are absent in t, unless they have been so for ReservedFor.
func (in *Input) reserveRoutes(t *Table) {
	alive := in.aliveByName()
	previous := cmp.Or(in.Previous, &Table{})
	known := make(absences)
	for h := range previous.holdersAnd(in.Holders) {
		if alive[h.Service] {
			continue
		}
		since, wasAbsent := previous.absences[h]
		if !wasAbsent {
			since = in.Now
		}
		known[h] = since
	}
	if reserved := known.reservations(in.Now); len(reserved) > 0 {
		returned := in.withReturned(reserved)
		t.applyReservations(reserved, in.Holders, returned.resolve(returned.claims()), alive)
	}
	t.absences = make(absences)
	for h := range t.holdersAnd(in.Holders) {
		if !alive[h.Service] {
			t.absences[h] = known[h] // A service that has only now become the holder gets no reservation.
		}
	}
}

// applyReservations corrects the holders of t, given the table that would result if the reserved holders returned. A claim
// that would then be rejected is a stand-in, and makes its service no holder.
func (t *Table) applyReservations(reserved, recorded []Holder, afterReturn *Table, alive map[string]bool) {
	// A path that is recorded for another service did not belong to the absent holder of its parent. Its record must be
	// replaced, or that service could take the path at any time.
	isRecordedForOther := make(map[fleet.Route]bool, len(recorded))
	for _, h := range recorded {
		isRecordedForOther[h.Route] = true
	}
	for _, h := range reserved {
		delete(isRecordedForOther, h.Route)
	}
	for _, c := range afterReturn.Conflicts {
		isServed := alive[c.Service] && t.holderByRoute[c.Route] == c.Service
		if c.IsNextInLine && isServed && !isRecordedForOther[c.Route] {
			t.StandIns = append(t.StandIns, c)
			delete(t.holderByRoute, c.Route)
		}
	}
	for _, h := range reserved {
		if afterReturn.holderByRoute[h.Route] == h.Service {
			t.holderByRoute[h.Route] = h.Service
		}
	}
	t.Holders = slices.DeleteFunc(slices.Concat(t.Holders, afterReturn.Holders), func(h Holder) bool {
		return t.holderByRoute[h.Route] != h.Service
	})
	t.sort()
	t.Holders = slices.Compact(t.Holders)
}

// continuingStandIns returns the stand-ins of the previous table whose holders have not returned.
func (in *Input) continuingStandIns() map[Holder]bool {
	if in.Previous == nil || len(in.Previous.StandIns) == 0 {
		return nil
	}
	alive := in.aliveByName()
	standIns := make(map[Holder]bool)
	for _, c := range in.Previous.StandIns {
		standIns[Holder{c.Route, c.Service}] = !alive[c.HeldBy]
	}
	return standIns
}

func (in *Input) aliveByName() map[string]bool {
	alive := make(map[string]bool, len(in.Services))
	for _, s := range in.Services {
		alive[s.Name] = s.Alive
	}
	return alive
}

// holdersAnd yields the holder of every route in t, and then the recorded holders.
func (t *Table) holdersAnd(recorded []Holder) iter.Seq[Holder] {
	return func(yield func(Holder) bool) {
		for r, service := range t.holderByRoute {
			if !yield(Holder{r, service}) {
				return
			}
		}
		slices.Values(recorded)(yield)
	}
}

// reservations returns the absent holders whose routes are still reserved.
func (a absences) reservations(now time.Time) (holders []Holder) {
	for h, since := range a {
		if now.Sub(since) < ReservedFor {
			holders = append(holders, h)
		}
	}
	slices.SortFunc(holders, func(a, b Holder) int { return a.Compare(b.Route) })
	return holders
}

// NextExpiry returns when Resolve must be called again, because a reservation expires and a stand-in may become the
// holder. It returns zero if no route is reserved.
func (t *Table) NextExpiry(now time.Time) (next time.Time) {
	for _, h := range t.absences.reservations(now) {
		next = cmpx.EarlierNonZero(next, t.absences[h].Add(ReservedFor))
	}
	return next
}

// withReturned returns the input as it would be if the given holders were alive, and claimed only their reserved routes.
func (in Input) withReturned(holders []Holder) *Input {
	services := make(map[string]Service, len(in.Services))
	for _, s := range in.Services {
		services[s.Name] = s
	}
	for _, h := range holders {
		s := services[h.Service]
		if !s.Alive { // This is the service's first reservation.
			s = Service{Name: h.Service, Alive: true}
		}
		s.Routes = append(s.Routes, h.Route)
		services[h.Service] = s
	}
	in.Services = slices.Collect(maps.Values(services)) // The claims are sorted later.
	return &in
}
