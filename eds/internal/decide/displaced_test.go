package decide

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// An application and its registrar have died, and another application answers at the address before a probe notices.
func TestEndpointOfADeadSidecarIsMarkedReplacedWhenAnotherServiceTakesItsAddress(t *testing.T) {
	lost, start := time.Unix(1000, 0), time.Unix(500, 0)
	for name, tt := range map[string]struct {
		change     func(old, other *fleet.Member)
		isReplaced bool
	}{
		"registered after the death":                  {func(_, _ *fleet.Member) {}, true},
		"registered before gossip noticed the death":  {func(_, other *fleet.Member) { other.Started = lost.Add(-5 * time.Second) }, true},
		"registered itself":                           {func(_, other *fleet.Member) { other.Probe.OnBehalf = false }, true},
		"one application registered for two services": {func(_, other *fleet.Member) { other.Started = start }, false},
		"registered just before the lost registrar": {func(old, other *fleet.Member) {
			old.Started, other.Started = lost.Add(-5*time.Second), lost.Add(-6*time.Second)
		}, false},
		"the registrar is alive":           {func(old, _ *fleet.Member) { old.Liveness = fleet.Alive }, false},
		"both are lost":                    {func(_, other *fleet.Member) { other.Liveness = fleet.Dead }, false},
		"at another address":               {func(_, other *fleet.Member) { other.Endpoint.Addr = netip.MustParseAddrPort("10.0.0.1:81") }, false},
		"refused":                          {func(_, other *fleet.Member) { other.Quarantine = "bad" }, false},
		"of the same service":              {func(old, other *fleet.Member) { other.Service = old.Service }, false},
		"an EDS server":                    {func(_, other *fleet.Member) { other.Role = fleet.RoleEDS }, false},
		"the lost member had no registrar": {func(old, _ *fleet.Member) { old.Probe.OnBehalf = false }, false},
		"of the same service, on a machine whose clock is ahead": {func(old, other *fleet.Member) {
			other.Service, old.Started, other.Started = old.Service, lost.Add(time.Second), lost.Add(2*time.Second)
		}, false},
		"registered long before gossip lost the registrar": {func(_, other *fleet.Member) { other.Started = start.Add(time.Minute) }, false},
		"registered itself long before gossip lost the registrar": {func(_, other *fleet.Member) {
			other.Probe.OnBehalf, other.Started = false, start.Add(time.Minute)
		}, false},
		"registered long before the agent was lost": {func(old, other *fleet.Member) {
			old.Registered, other.Started = fleet.Registered{By: "m1", Watched: true}, start.Add(time.Minute)
		}, false},
		"not healthy": {func(_, other *fleet.Member) { other.Endpoint.Health = fleet.Unhealthy }, false},
	} {
		t.Run(name, func(t *testing.T) {
			member := func(n byte, service string, live fleet.Liveness, started time.Time) *fleet.Member {
				return &fleet.Member{
					ID: uuid.UUID{n}, Role: fleet.RoleUpstream, Service: service, Liveness: live, Since: lost, Started: started,
					Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Health: fleet.Healthy}, Probe: fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true},
				}
			}
			old, other := member(1, "old", fleet.Dead, start), member(2, "other", fleet.Alive, lost.Add(time.Second))
			tt.change(old, other)
			good := map[probe.Key]probe.Evidence{probe.KeyOf(old): {Verdict: probe.Good, Probed: true, Since: start}, probe.KeyOf(other): {Verdict: probe.Good, Probed: true, Since: lost}}
			var fresh targetSet // It learns of both at once, and has no target for the other one.
			unprobed := *other
			unprobed.Probe.Kind = fleet.ProbeNone
			fresh.update(lost.Add(time.Second), []*fleet.Member{old, &unprobed}, nil, good)
			if got := fresh.finalEvidence[probe.KeyOf(old)].Verdict == probe.Replaced; tt.isReplaced && other.Probe.OnBehalf && !got {
				t.Error("the lost registrar is not replaced by an unprobed registration in the same pass")
			}
			var kept targetSet
			kept.update(lost, []*fleet.Member{old}, nil, good)
			moved := kept.update(lost.Add(time.Second), []*fleet.Member{old, other}, nil, good)
			reweighted := *other
			reweighted.Endpoint.Weight++
			kept.update(lost.Add(2*time.Second), []*fleet.Member{old, &reweighted}, nil, good)
			for range 2 { // The result must last after the other member has left.
				if got := kept.finalEvidence[probe.KeyOf(old)].Verdict == probe.Replaced; got != tt.isReplaced || (got && !moved) {
					t.Errorf("the lost registrar is replaced: %t, want %t", got, tt.isReplaced)
				}
				if e, isFinal := kept.finalEvidence[probe.KeyOf(old)]; isFinal && !e.Since.Equal(lost.Add(time.Second)) {
					t.Errorf("it is replaced since %v, want the time at which that was noticed", e.Since)
				}
				left := *other
				left.Liveness = fleet.Left
				kept.update(lost.Add(time.Minute), []*fleet.Member{old, &left}, nil, good)
			}
		})
	}
}

// One application is registered for two services. One registrar is lost, and the other restarts later.
func TestEndpointOfADeadSidecarIsKeptWhenAServiceSharingItsAddressRegistersAgain(t *testing.T) {
	start, lost := time.Unix(500, 0), time.Unix(1000, 0)
	member := func(n byte, service string, live fleet.Liveness, started time.Time) *fleet.Member {
		return &fleet.Member{
			ID: uuid.UUID{n}, Role: fleet.RoleUpstream, Service: service, Liveness: live, Since: lost, Started: started,
			Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Health: fleet.Healthy}, Probe: fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true},
		}
	}
	old, after := member(1, "old", fleet.Dead, start), member(3, "other", fleet.Alive, lost.Add(time.Hour))
	good := map[probe.Key]probe.Evidence{probe.KeyOf(old): {Verdict: probe.Good, Probed: true, Since: start}, probe.KeyOf(after): {Verdict: probe.Good, Probed: true, Since: lost}}
	earlier := start.Add(-time.Minute)
	for name, tt := range map[string]struct {
		change     func(before *fleet.Member)
		isReplaced bool
	}{
		"has left":   {func(*fleet.Member) {}, false},
		"still runs": {func(m *fleet.Member) { m.Liveness, m.Started, m.Since = fleet.Alive, earlier, earlier }, false},
		"left soon after the lost one had started":     {func(m *fleet.Member) { m.Started, m.Since = earlier, start.Add(time.Second) }, false},
		"died long after the lost one had started":     {func(m *fleet.Member) { m.Liveness, m.Started = fleet.Dead, earlier }, false},
		"was the application itself, which has exited": {func(m *fleet.Member) { m.Probe.OnBehalf = false }, true},
	} {
		before := member(2, "other", fleet.Left, start)
		tt.change(before)
		var kept targetSet
		kept.update(lost, []*fleet.Member{old, before}, nil, good)
		kept.update(lost.Add(time.Hour), []*fleet.Member{old, before, after}, nil, good)
		if got := kept.finalEvidence[probe.KeyOf(old)].Verdict == probe.Replaced; got != tt.isReplaced {
			t.Errorf("the earlier registrar %s: the endpoint is replaced: %t, want %t", name, got, tt.isReplaced)
		}
	}
}

// The sidecar is the process that registered the endpoint, and gossip has lost it.
func TestEndpointOfADeadSidecarIsMarkedReplacedWhenThePreviousOwnerRetakesThePort(t *testing.T) {
	start, lost := time.Unix(500, 0), time.Unix(1000, 0)
	member := func(n byte, service string, live fleet.Liveness, started, since time.Time) *fleet.Member {
		return &fleet.Member{
			ID: uuid.UUID{n}, Role: fleet.RoleUpstream, Service: service, Liveness: live, Since: since, Started: started,
			Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Health: fleet.Healthy},
			Probe:    fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true},
		}
	}
	old := member(2, "old", fleet.Dead, start, lost)
	successor := member(3, "other", fleet.Alive, lost, lost)
	good := map[probe.Key]probe.Evidence{probe.KeyOf(old): {Verdict: probe.Good, Probed: true, Since: start}}
	for fate, previousOwner := range map[string]*fleet.Member{
		"left":                          member(1, "other", fleet.Left, start.Add(-time.Minute), start.Add(-time.Second)),
		"died, and gossip noticed late": member(1, "other", fleet.Dead, start.Add(-time.Minute), start.Add(time.Second)),
	} {
		var kept targetSet
		kept.update(lost, []*fleet.Member{previousOwner, old, successor}, nil, good)
		if kept.finalEvidence[probe.KeyOf(old)].Verdict != probe.Replaced {
			t.Errorf("the lost registrar keeps the address if the previous owner %s", fate)
		}
	}
}

// The application died long before its lease expired, because the server was down or has been restored from a backup.
func TestExpiredRegistrationIsMarkedReplacedIfItsAddressWasReusedBeforeExpiry(t *testing.T) {
	start, expired := time.Unix(500, 0), time.Unix(5000, 0)
	member := func(n byte, service string, live fleet.Liveness, started time.Time) *fleet.Member {
		return &fleet.Member{
			ID: uuid.UUID{n}, Role: fleet.RoleUpstream, Service: service, Liveness: live, Since: expired, Started: started,
			Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Health: fleet.Healthy},
			Probe:    fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true},
		}
	}
	overdue := member(1, "old", fleet.Dead, start)
	overdue.Registered.By = "10.0.0.1"
	successor := member(3, "other", fleet.Alive, start.Add(2*time.Minute))
	good := map[probe.Key]probe.Evidence{probe.KeyOf(overdue): {Verdict: probe.Good, Probed: true, Since: start}}
	for name, members := range map[string][]*fleet.Member{
		"the first successor":   {overdue, successor},
		"a restarted successor": {overdue, member(2, "other", fleet.Left, start.Add(time.Minute)), successor},
	} {
		var kept targetSet
		kept.update(expired, members, nil, good)
		if kept.finalEvidence[probe.KeyOf(overdue)].Verdict != probe.Replaced {
			t.Errorf("the overdue registration keeps the address from %s", name)
		}
	}
}
