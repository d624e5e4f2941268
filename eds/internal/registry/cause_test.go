package registry

import (
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// decideOnce returns the service "myservice" as a new Registry decides it.
func decideOnce(in Input) Service {
	in.Now, in.Settled = epoch.Add(time.Minute), true
	snap, _ := New(defaults).Decide(in)
	s, _ := snap.Find("myservice")
	return s
}

func evidenceOf(m *fleet.Member, v probe.Verdict, since time.Time) map[probe.Key]probe.Evidence {
	return map[probe.Key]probe.Evidence{probe.KeyOf(m): {Verdict: v, Probed: true, Since: since}}
}

func TestServiceWithNoServedEndpointReportsTheLastEndpointRemoved(t *testing.T) {
	first, last := upstream(1), upstream(2)
	first.Liveness, first.Since = fleet.Left, epoch.Add(time.Second)
	last.Liveness, last.Since = fleet.Dead, epoch.Add(3*time.Second)
	in := Input{Members: []*fleet.Member{first, last}, FinalEvidence: evidenceOf(last, probe.Dead, epoch.Add(2*time.Second))}
	s := decideOnce(in)
	if served, of := s.Count(); served != 0 || of != 1 {
		t.Errorf("%d of %d are served, want 0 of 1, because a graceful leave is not counted", served, of)
	}
	if s.Last == nil || s.Last.ID != last.ID || s.Last.State != StateDead || !s.OutSince.Equal(epoch.Add(2*time.Second)) {
		t.Errorf("the last endpoint is %+v, out since %v, want the dead endpoint", s.Last, s.OutSince)
	}
	in.Members = append(in.Members, upstream(3))
	if s := decideOnce(in); s.Last != nil || len(s.Endpoints) != 1 {
		t.Errorf("got %d endpoints and Last %+v, want only the served endpoint", len(s.Endpoints), s.Last)
	}
	in.Members, in.FinalEvidence = []*fleet.Member{first}, nil
	if s := decideOnce(in); s.Last == nil || s.Last.State != StateLeft || len(s.Endpoints) != 0 {
		t.Errorf("got %d endpoints and Last %+v, want 0 and the endpoint that left", len(s.Endpoints), s.Last)
	}
}

func TestServiceWithoutEndpointsIsListedWhileAnAddressIsDrained(t *testing.T) {
	o := override.Override{Service: "myservice", Endpoint: "10.0.0.9:80", State: override.Drain}
	r := New(defaults)
	for _, overrides := range [][]override.Override{{o}, nil} {
		snap, _ := r.Decide(Input{Now: epoch, Settled: true, Overrides: overrides})
		if len(snap.Services) != len(overrides) {
			t.Errorf("with %d overrides there are %d services", len(overrides), len(snap.Services))
		}
	}
}

func TestPinnedEndpointShowsItsProbedHealthButStaysInService(t *testing.T) {
	m := upstream(1)
	list := []override.Override{{Service: "myservice", Mode: override.Pin, Endpoints: []override.Endpoint{
		{Endpoint: m.Endpoint}, {Endpoint: upstream(2).Endpoint},
	}}}
	for verdict, want := range map[probe.Verdict]string{probe.Good: StateHealthy, probe.Dead: StateDead} {
		s := decideOnce(Input{Members: []*fleet.Member{m}, Overrides: list, Evidence: evidenceOf(m, verdict, epoch)})
		if h := s.EndpointsAt(m.Endpoint.Addr)[0]; h.State != want || !h.Served || h.Source != Manual {
			t.Errorf("with evidence %s it is %s, served %t, want %s and served", verdict, h.State, h.Served, want)
		}
		if h := s.Endpoints[len(s.Endpoints)-1]; h.State != StateUnprobed || !h.Served {
			t.Errorf("the endpoint without a member is %s, served %t, want unprobed and served", h.State, h.Served)
		}
	}
}

func TestEndpointExplanationDescribesTheDecidingOverrideOrHealthResult(t *testing.T) {
	until := time.Date(2026, 1, 2, 15, 4, 5, 0, time.UTC)
	by := func(state override.State, mode override.Mode) *override.Override {
		return &override.Override{State: state, Mode: mode, Actor: "ann", Until: until, Reason: "disk errors"}
	}
	covering := func(state override.State) *override.Override {
		o := by(override.Drain, "")
		o.Then = &override.Override{State: state}
		return o
	}
	const ann = " by ann until 2026-01-02 15:04:05 UTC: disk errors"
	pinned, auto := Service{Mode: override.Pin, List: by("", override.Pin)}, Service{Mode: override.Auto}
	for _, tt := range []struct {
		s    Service
		h    Endpoint
		want string
	}{
		{auto, Endpoint{State: StateHealthy, Served: true}, "it answers"},
		{auto, Endpoint{State: StateHealthy, Override: by(override.Drain, "")}, "drained" + ann},
		{auto, Endpoint{State: StateHealthy, Override: covering("")}, "drained" + ann},
		{auto, Endpoint{State: StateHealthy, Override: covering(override.Drain)}, "drained by ann: disk errors"},
		{auto, Endpoint{State: StateHealthy, Override: covering(override.Exclude)}, "drained by ann until 2026-01-02 15:04:05 UTC, then excluded: disk errors"},
		{auto, Endpoint{State: StateHealthy, Override: by(override.Exclude, "")}, "excluded" + ann},
		{auto, Endpoint{State: StateUnhealthy, basis: basisSelfReported, Override: by(override.Force, "")}, "forced into service" + ann + "; it reports that it is unhealthy"},
		{auto, Endpoint{State: StateDead, Override: by(override.Force, "")}, "its ports refuse connections; the force has no effect until a process registers this address again, because another program may have its port by now"},
		{auto, Endpoint{State: StateDead, Override: &override.Override{Weight: 2}}, "its ports refuse connections"},
		{pinned, Endpoint{State: StateHealthy, Source: Gossip}, "not in the list pinned" + ann},
		{pinned, Endpoint{State: StateDead, Source: Manual, Served: true}, "pinned" + ann + "; its ports refuse connections"},
		{Service{Mode: override.Merge, List: by("", override.Merge)}, Endpoint{State: StateUnprobed, Source: Manual}, "added" + ann + "; nothing checks it"},
		{auto, Endpoint{State: StateSilent, Held: true}, "none of its ports answer; kept in service by the guard"},
		{auto, Endpoint{State: StateSilent, basis: basisLostByGossip}, "gossip has lost it, and no probe has reached it"},
		{auto, Endpoint{State: StateContradicted, Held: true}, "connections to it fail, but its process answers"},
		{auto, Endpoint{State: StateDamped, Until: until}, "it failed repeatedly: back in service at 2026-01-02 15:04:05 UTC"},
		{auto, Endpoint{State: StateUnhealthy}, "its health check fails"},
		{auto, Endpoint{State: StateUnhealthy, basis: basisSelfReported}, "it reports that it is unhealthy"},
		{auto, Endpoint{State: StateDead, basis: basisReplaced}, "another process answers at its address"},
		{Service{Endpoints: []*Endpoint{{Source: Gossip, ID: uuid.UUID{1}}}}, Endpoint{State: StateHealthy, Source: Gossip}, "another process has its address"},
		{Service{Mode: override.Pin, List: by("", override.Pin), Endpoints: []*Endpoint{{Source: Manual}}}, Endpoint{State: StateHealthy, Source: Gossip}, "its address is in the list pinned" + ann},
	} {
		if got := tt.s.Cause(&tt.h); got != tt.want {
			t.Errorf("%+v: %q, want %q", tt.h, got, tt.want)
		}
	}
}

func TestEndpointExplanationHasTheSameCodeWhetherTheEndpointIsHealthyOrRefusing(t *testing.T) {
	pinned := Service{Mode: override.Pin}
	for want, tt := range map[string]struct {
		s Service
		h Endpoint
	}{
		"state":         {},
		"drained":       {h: Endpoint{Override: &override.Override{State: override.Drain}}},
		"excluded":      {h: Endpoint{Override: &override.Override{State: override.Exclude}}},
		"forced":        {h: Endpoint{Override: &override.Override{State: override.Force}}},
		"maintenance":   {h: Endpoint{maintenanceReason: new("new disk")}},
		"not_in_list":   {pinned, Endpoint{Source: Gossip}},
		"pinned":        {pinned, Endpoint{Source: Manual}},
		"added":         {h: Endpoint{Source: Manual}},
		"guarded":       {h: Endpoint{Held: true}},
		"address_taken": {s: Service{Endpoints: []*Endpoint{{ID: uuid.UUID{1}}}}},
	} {
		for _, tt.h.State = range []string{StateHealthy, StateRefusing} {
			if got := tt.s.CauseCode(&tt.h); got != want {
				t.Errorf("the code of a %s endpoint is %q, want %q", tt.h.State, got, want)
			}
		}
	}
}

func TestEndpointExplanationReportsAManualRemovalAfterThePinIsDeleted(t *testing.T) {
	m := upstream(1)
	in := Input{Now: epoch, Settled: true, Members: []*fleet.Member{m}, Overrides: []override.Override{
		{Service: "myservice", Mode: override.Pin, Endpoints: []override.Endpoint{{Endpoint: m.Endpoint}}},
	}}
	r := New(defaults)
	before, _ := r.Decide(in)
	listed, _ := before.Find("myservice")
	in.Overrides = nil
	now, _ := r.Decide(in)
	if _, cause := now.CurrentState("myservice", listed.EndpointsAt(m.Endpoint.Addr)[0]); cause != "it was removed from the manual list" {
		t.Errorf("the cause is %s, want the removal from the manual list", cause)
	}
}

// The port refused connections and now accepts them again, so it may belong to another application.
func TestExplanationOfACrashedRegistrationNamesItsPortAndAdvisesRegisteringAgain(t *testing.T) {
	m := upstream(1)
	m.Probe.OnBehalf, m.Registered.By, m.Liveness, m.Since = true, "shop", fleet.Dead, epoch
	m.Registered.Refused = true
	s := decideOnce(Input{Members: []*fleet.Member{m}, Evidence: evidenceOf(m, probe.Good, epoch.Add(time.Second))})
	if got := s.Cause(s.EndpointsAt(m.Endpoint.Addr)[0]); got != "its port has refused connections or was unreachable for long, so the application must register again" {
		t.Errorf("the cause is %q", got)
	}
}

func TestEndpointExplanationMentionsTheConsulCheckOnlyForConsulRegistrations(t *testing.T) {
	for _, tt := range []struct {
		registered fleet.Registered
		health     fleet.Health
		want       string
	}{
		{fleet.Registered{By: "shop"}, fleet.Unhealthy, "its Consul check is critical"},
		{fleet.Registered{By: "shop"}, fleet.Hanging, "its Consul check is critical, because it does not answer in time"},
		{fleet.Registered{By: "agent", Watched: true}, fleet.Unhealthy, "it reports that it is unhealthy"},
		{fleet.Registered{}, fleet.Unhealthy, "it reports that it is unhealthy"},
	} {
		m := upstream(1)
		m.Probe.OnBehalf, m.Registered, m.Endpoint.Health, m.Since = true, tt.registered, tt.health, epoch
		s := decideOnce(Input{Members: []*fleet.Member{m}, Evidence: evidenceOf(m, probe.Good, epoch.Add(time.Second))})
		if got := s.EndpointsAt(m.Endpoint.Addr)[0].describeState(); got != tt.want {
			t.Errorf("with %+v and %s, the cause is %q, want %q", tt.registered, tt.health, got, tt.want)
		}
	}
}

func TestExplanationOfAnUnhealthyEndpointIncludesItsSelfReportedReason(t *testing.T) {
	const cause = "it reports that it is unhealthy (last check: status 429)"
	earlier := &fleet.Crashes{ExitCode: 1, Restarts: 1}
	for want, crashes := range map[string]*fleet.Crashes{cause: nil, cause + "; " + DescribeCrashes(earlier): earlier} {
		m := upstream(1)
		m.Endpoint.Health, m.HealthDetail, m.Crashes = fleet.Unhealthy, "last check:\nstatus 429", crashes
		s := decideOnce(Input{Members: []*fleet.Member{m}})
		if got := s.Cause(s.EndpointsAt(m.Endpoint.Addr)[0]); got != want {
			t.Errorf("the cause is %q, want %q", got, want)
		}
	}
}

func TestHealthCheckTimeoutIsNotDescribedAsAConnectionFailure(t *testing.T) {
	const timeout = "its health check times out, and no other endpoint answers in time"
	for event, want := range map[string]string{
		"hanging":      timeout,
		"stuck":        timeout,
		"contradicted": "connections to it fail, but its process answers",
	} {
		s, _ := play(t, "a join\na good\n1s a "+event+"\nwant a contradicted").snap.Find("s")
		if got := s.Cause(s.Endpoints[0]); got != want {
			t.Errorf("after %q, the cause is %q, want %q", event, got, want)
		}
	}
}

func TestEndpointExplanationMentionsALaterRegistrationThatTookTheAddressAndLeft(t *testing.T) {
	const story = `a join and a behalf
		a alone
		1s a lost
		2s a2 join and a2 behalf
		a2 answer
		3s a2 left
		want served none
		want a healthy
		`
	for _, ending := range []string{"", "force a"} {
		s, _ := play(t, story+ending).snap.Find("s")
		if got := s.Cause(s.Endpoints[0]); !strings.Contains(got, "a later registration took its address and is now gone") {
			t.Fatalf("the cause is %q", got)
		}
	}
}
