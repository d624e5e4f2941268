package route

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func newServer() *server {
	return &server{services: map[string]Service{}, holders: map[fleet.Route]stampedHolder{}, now: time.Unix(1e9, 0)}
}

func (s *server) start(clock *int, line string) {
	service := services(line)[0]
	s.services[service.Name] = service
	s.decide(clock)
}

// wait advances the time, and resolves the routes whenever a reservation expires, as the registry does.
func (s *server) wait(clock *int, d time.Duration) {
	end := s.now.Add(d)
	for next := s.table.NextExpiry(s.now); !next.IsZero() && !next.After(end); next = s.table.NextExpiry(s.now) {
		s.now = next
		s.decide(clock)
	}
	s.now = end
}

func TestHolderRegainsItsRouteOnlyIfItReturnsWithinTenMinutes(t *testing.T) {
	for name, c := range map[string]struct {
		rival                 string
		isForgotten           bool // The holder's members are no longer known.
		isRivalLate, restarts bool
	}{
		"the same route":                  {rival: "blog chat"},
		"a path below the route":          {rival: "blog chat/admin"},
		"the holder is forgotten":         {rival: "blog chat", isForgotten: true},
		"the rival starts in the absence": {rival: "blog chat", isForgotten: true, isRivalLate: true},
		"the server restarts":             {rival: "blog chat", isForgotten: true, restarts: true},
	} {
		for away, wantKept := range map[time.Duration]bool{ReservedFor - time.Second: false, ReservedFor: true} {
			t.Run(name+"/"+away.String(), func(t *testing.T) {
				s, clock := newServer(), new(int)
				rivalServes := func() bool {
					rule := s.table.RuleFor(services(c.rival)[0].Routes[0])
					return rule != nil && rule.LeadsTo("blog")
				}
				s.start(clock, "chat")
				if !c.isRivalLate {
					s.start(clock, c.rival)
				}
				s.services["chat"] = Service{Name: "chat"}
				if c.isForgotten {
					delete(s.services, "chat")
				}
				if c.restarts {
					s.table = nil
				}
				s.decide(clock)
				s.start(clock, c.rival)
				if !rivalServes() {
					t.Fatalf("while the holder is absent, the rules are %q", rules(s.table))
				}
				if standIns := s.table.StandIns; len(standIns) != 1 || standIns[0].HeldBy != "chat" {
					t.Errorf("the stand-ins are %v, want blog for chat", standIns)
				}
				s.wait(clock, away)
				s.start(clock, "chat")
				if rivalServes() != wantKept {
					t.Errorf("the rival serves the route: %t, want %t", rivalServes(), wantKept)
				}
			})
		}
	}
}

func TestStandInKeepsARouteAgainstANewcomer(t *testing.T) {
	s, clock := newServer(), new(int)
	s.start(clock, "old h")
	s.start(clock, "renamed h")
	delete(s.services, "old")
	s.decide(clock)
	s.start(clock, "copy h")
	expect(t, "during the reservation", rules(s.table), "h -> renamed")
	s.wait(clock, time.Hour)
	expect(t, "after the reservation", rules(s.table), "h -> renamed")
	if holders := slices.Collect(maps.Values(s.holders)); len(holders) != 1 || holders[0].Service != "renamed" {
		t.Errorf("the recorded holders are %v", holders)
	}
}

func TestLiveServiceThatDropsItsClaimReservesNothing(t *testing.T) {
	s, clock := newServer(), new(int)
	s.start(clock, "chat h")
	s.start(clock, "blog h")
	s.start(clock, "chat")
	s.start(clock, "chat h")
	expect(t, "rules", rules(s.table), "h -> blog")
}
