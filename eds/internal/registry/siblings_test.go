package registry

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// sharedAddress has a supervisor of the service "shop", and a registrar of the same address for the service "api".
type sharedAddress struct {
	registry            *Registry
	now                 time.Time
	supervisor, sibling fleet.Member
	others              []fleet.Member
}

func newSharedAddress() *sharedAddress {
	s := &sharedAddress{registry: New(Options{}), now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	s.supervisor = s.start("shop")
	s.sibling = s.start("api")
	s.decide()
	return s
}

func (s *sharedAddress) start(service string) fleet.Member {
	s.now = s.now.Add(time.Second)
	return fleet.Member{
		ID: uuid.New(), Role: fleet.RoleUpstream, Service: service, Liveness: fleet.Alive, Started: s.now, Since: s.now,
		Probe:    fleet.Probe{Kind: fleet.ProbeNone, OnBehalf: true},
		Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.7:80"), Weight: 1, Health: fleet.Healthy},
	}
}

func (s *sharedAddress) beginStop() {
	s.now = s.now.Add(time.Second)
	s.supervisor.Endpoint.Health, s.supervisor.Since = fleet.Draining, s.now
	s.supervisor.StoppingAfter = s.now.Sub(s.supervisor.Started)
}

func (s *sharedAddress) decide() (snap *Snapshot, due time.Time) {
	members := []*fleet.Member{new(s.supervisor), new(s.sibling)}
	for _, m := range s.others {
		members = append(members, &m)
	}
	fleet.SortMembers(members)
	return s.registry.Decide(Input{Now: s.now, Settled: true, Members: members})
}

func (s *sharedAddress) servesSibling() bool {
	snap, _ := s.decide()
	return snap.Serves(&s.sibling)
}

func TestStopDrainsTheAddressInOtherServicesUnlessItHasASuccessor(t *testing.T) {
	for name, tt := range map[string]struct {
		before, after func(*sharedAddress)
		wantsServed   bool
	}{
		"the application is stopped": {},
		"only the registration ends": {after: func(s *sharedAddress) { s.supervisor.StoppingAfter = 0 }, wantsServed: true},
		"the stopper is rejected":    {after: func(s *sharedAddress) { s.supervisor.Quarantine = "unproven" }, wantsServed: true},
		"the other has another port": {wantsServed: true, before: func(s *sharedAddress) {
			s.sibling.Endpoint.Addr = netip.MustParseAddrPort("10.0.0.7:81")
		}},
		"the other uses the library": {before: func(s *sharedAddress) { s.sibling.Probe.OnBehalf = false }, wantsServed: true},
		"the other is a successor":   {after: func(s *sharedAddress) { s.sibling = s.start("api") }, wantsServed: true},
		"a reload has a successor":   {before: func(s *sharedAddress) { s.others = append(s.others, s.start("shop")) }, wantsServed: true},
		"the successor is not healthy yet": {after: func(s *sharedAddress) {
			s.others = append(s.others, s.start("shop"))
			s.others[0].Endpoint.Health = fleet.Unhealthy
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSharedAddress()
			if tt.before != nil {
				tt.before(s)
			}
			s.beginStop()
			if tt.after != nil {
				tt.after(s)
			}
			snap, _ := s.decide()
			isAwaited := slices.ContainsFunc(snap.Siblings(&s.supervisor), func(m *fleet.Member) bool { return m.ID == s.sibling.ID })
			if isServed := snap.Serves(&s.sibling); isServed != tt.wantsServed || isAwaited == isServed {
				t.Errorf("the other registration is served: %t, and the stop waits for it: %t", isServed, isAwaited)
			}
			if m, _ := snap.Member(s.sibling.ID); m.Endpoint.Health != fleet.Healthy {
				t.Errorf("the Snapshot says that it has announced %q", m.Endpoint.Health)
			}
		})
	}
}

func TestSiblingReturnsWithTheApplication(t *testing.T) {
	for name, then := range map[string]func(s *sharedAddress, due time.Time){
		"the supervisor is started again":    func(s *sharedAddress, _ time.Time) { s.others = append(s.others, s.start("shop")) },
		"its own checks have had their time": func(s *sharedAddress, due time.Time) { s.now = due },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSharedAddress()
			s.beginStop()
			s.decide()
			s.now = s.now.Add(time.Minute)
			s.supervisor.Liveness, s.supervisor.Since = fleet.Left, s.now
			if s.servesSibling() {
				t.Error("it is served as soon as the application has exited")
			}
			_, due := s.decide()
			if then(s, due); !s.servesSibling() {
				t.Error("it stays out of service")
			}
		})
	}
}

func TestStopWaitsForAProtectedRegistrationButCannotDrainIt(t *testing.T) {
	for name, protect := range map[string]func(*fleet.Member){
		"a service key":           func(m *fleet.Member) { m.Signature = "signed" },
		"a token for the service": func(m *fleet.Member) { m.Registered = fleet.Registered{By: "deploy", Named: true} },
	} {
		s := newSharedAddress()
		protect(&s.sibling)
		s.beginStop()
		if snap, _ := s.decide(); !snap.Serves(&s.sibling) || len(snap.Siblings(&s.supervisor)) != 1 {
			t.Errorf("with %s, it is served: %t, and the stop waits for %v", name, snap.Serves(&s.sibling), snap.Siblings(&s.supervisor))
		}
	}
}
