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

// reserveRoutes keeps the holders that are absent in t, unless they have been so for ReservedFor. The rules of t follow
// from the services that are alive, and its holders from those that will be alive if all of them return.
func (in *Input) reserveRoutes(t *Table) {
	alive := make(map[string]bool, len(in.Services))
	for _, s := range in.Services {
		alive[s.Name] = s.Alive
	}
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
		afterReturn := returned.resolve(returned.claims())
		t.holderByRoute = afterReturn.holderByRoute
		t.Holders = afterReturn.Holders
	}
	t.absences = make(absences)
	for h := range t.holdersAnd(in.Holders) {
		if !alive[h.Service] {
			t.absences[h] = known[h] // A service that has only now become the holder gets no reservation.
		}
	}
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

// withReturned returns the input as it would be if the given holders were alive, and still claimed their routes.
func (in Input) withReturned(holders []Holder) *Input {
	services := make(map[string]Service, len(in.Services))
	for _, s := range in.Services {
		services[s.Name] = s
	}
	for _, h := range holders {
		s := services[h.Service]
		s.Name = h.Service
		s.Alive = true
		if i, isClaimed := slices.BinarySearchFunc(s.Routes, h.Route, fleet.Route.Compare); !isClaimed {
			s.Routes = slices.Insert(slices.Clone(s.Routes), i, h.Route)
		}
		services[h.Service] = s
	}
	in.Services = slices.Collect(maps.Values(services)) // The claims are sorted later.
	return &in
}
