package route

import (
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// stampedHolder is a route's holder as EDS servers replicate it. For each route, the highest stamp wins.
type stampedHolder struct {
	Holder
	stamp int
}

// server models the routing state of an EDS server.
type server struct {
	services map[string]Service // The services that this server knows from gossip.
	holders  map[fleet.Route]stampedHolder
	table    *Table
	now      time.Time
}

func (s *server) input(settled bool) Input {
	in := Input{Now: s.now, Previous: s.table}
	for _, name := range slices.Sorted(maps.Keys(s.services)) {
		service := s.services[name]
		service.Alive = service.Alive || !settled
		in.Services = append(in.Services, service)
	}
	for _, h := range s.holders {
		in.Holders = append(in.Holders, h.Holder)
	}
	return in
}

// decide resolves the route table, and records its new holders for replication.
func (s *server) decide(clock *int) {
	in := s.input(true)
	s.table = Resolve(in)
	for _, h := range s.table.UnrecordedHolders(in.Holders) {
		*clock++
		s.holders[h.Route] = stampedHolder{h, *clock}
	}
}

func (s *server) mergeFrom(from *server) {
	for r, h := range from.holders {
		if h.stamp > s.holders[r].stamp {
			s.holders[r] = h
		}
	}
}

// After any sequence of events, servers that have the same information must resolve the same table. Stand-ins are not
// replicated, so servers that saw two rivals arrive in different orders agree only once the reservation has expired.
func TestServersConvergeOnTheSameRouteTable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		world, clock := map[string]Service{}, 0
		servers := make([]*server, 3)
		for i := range servers {
			servers[i] = newServer()
		}
		anyServer := rapid.Custom(func(t *rapid.T) *server { return rapid.SampledFrom(servers).Draw(t, "server") })
		name := rapid.SampledFrom([]string{"a", "b", "c"})
		routes := rapid.SliceOfDistinct(rapid.SampledFrom([]fleet.Route{at("h"), at("h/x"), at("h/x/y"), at("b")}), func(r fleet.Route) fleet.Route { return r })
		t.Repeat(map[string]func(*rapid.T){
			"service changes": func(t *rapid.T) {
				s := Service{Name: name.Draw(t, "name"), Alive: rapid.Bool().Draw(t, "alive"), Routes: routes.Draw(t, "routes")}
				slices.SortFunc(s.Routes, fleet.Route.Compare)
				world[s.Name] = s
			},
			"gossip arrives": func(t *rapid.T) {
				s, n := anyServer.Draw(t, "at"), name.Draw(t, "of")
				if is, known := world[n]; known {
					s.services[n] = is
				}
				s.decide(&clock)
			},
			"holders arrive": func(t *rapid.T) {
				s := anyServer.Draw(t, "at")
				s.mergeFrom(anyServer.Draw(t, "from"))
				s.decide(&clock)
			},
			"server starts again": func(t *rapid.T) {
				s := anyServer.Draw(t, "which")
				s.table = nil
				if rapid.Bool().Draw(t, "without its disk") {
					s.holders = map[fleet.Route]stampedHolder{}
				}
				s.mergeFrom(anyServer.Draw(t, "from")) // A restarted server syncs before it resolves routes.
			},
		})
		for round := 0; ; round++ {
			var before []*Table
			for _, s := range servers {
				before = append(before, s.table)
				s.services = maps.Clone(world)
				s.now = s.now.Add(ReservedFor)
				for _, from := range servers {
					s.mergeFrom(from)
				}
				s.decide(&clock)
			}
			if !slices.ContainsFunc(servers, func(s *server) bool { return !slices.Contains(before, s.table) }) {
				break
			}
			if round > 10 {
				t.Fatal("the tables are still changing after 10 rounds")
			}
		}
		for _, s := range servers[1:] {
			if a, b := servers[0].table, s.table; !slices.EqualFunc(a.Rules, b.Rules, isSameApartFromSince) || !reflect.DeepEqual(a.Conflicts, b.Conflicts) {
				t.Fatalf("the tables differ: one server has %v, %v\nand another has %v, %v", rules(a), conflicts(a), rules(b), conflicts(b))
			}
		}
	})
}

func isSameApartFromSince(a, b Rule) bool {
	a.Since = b.Since // Each server uses its own clock.
	return reflect.DeepEqual(a, b)
}

// Whatever other services do, a service keeps a route for as long as it claims it and has members. Only a holder that
// returns takes a route back.
func TestLiveServiceKeepsItsRouteAgainstLaterClaims(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, clock := newServer(), 0
		routes := rapid.SliceOfDistinct(rapid.SampledFrom([]fleet.Route{at("h"), at("h/x"), at("h/x/y"), at("b"), at("b/x")}), func(r fleet.Route) fleet.Route { return r })
		disk := rapid.Bool().Draw(t, "the disk works")
		for range rapid.IntRange(2, 12).Draw(t, "changes") {
			now := Service{Name: rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "name"), Alive: rapid.Bool().Draw(t, "alive"), Routes: routes.Draw(t, "routes")}
			slices.SortFunc(now.Routes, fleet.Route.Compare)
			before, was := s.table, maps.Clone(s.services)
			mayRegain := !was[now.Name].Alive && now.Alive && before != nil && slices.ContainsFunc(
				before.absences.reservations(s.now), func(h Holder) bool { return h.Service == now.Name })
			if s.services[now.Name] = now; disk {
				s.decide(&clock)
			} else {
				s.table = Resolve(s.input(true))
			}
			if before == nil || mayRegain {
				continue
			}
			for _, r := range before.Rules {
				service := r.To[0].Service
				claims := r.Route == at(service) || slices.Contains(s.services[service].Routes, r.Route)
				if !was[service].Alive || !s.services[service].Alive || !claims {
					continue
				}
				if !slices.ContainsFunc(s.table.Rules, func(now Rule) bool { return now.Route == r.Route && now.To[0].Service == service }) {
					t.Fatalf("%s had %s and has lost it after %+v: %v", service, r.Route, now, rules(s.table))
				}
			}
		}
	})
}

func TestNewServerAssignsAContestedRouteToTheServiceThatClaimedItFirst(t *testing.T) {
	clock := 0
	old := &server{services: map[string]Service{}, holders: map[fleet.Route]stampedHolder{}}
	old.services["b"] = services("b h")[0]
	old.decide(&clock)
	old.services["a"] = services("a h h/api")[0]
	old.decide(&clock)
	fresh := &server{services: old.services, holders: map[fleet.Route]stampedHolder{}}
	fresh.mergeFrom(old)
	fresh.decide(&clock)
	expect(t, "rules of the old server", rules(old.table), "h/api -> a", "h -> b")
	expect(t, "rules of the new server", rules(fresh.table), "h/api -> a", "h -> b")
}
