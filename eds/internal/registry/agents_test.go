package registry

import (
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Four other endpoints stay healthy, so that the guard is not triggered.
func TestEndpointOfALostAgentIsServedUnlessThereIsEvidenceOfAFailure(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	good := probe.Evidence{Verdict: probe.Good, Probed: true, Since: now.Add(-time.Hour)}
	for name, c := range map[string]struct {
		evidence   probe.Evidence
		registered fleet.Registered
		served     bool
	}{
		"it has not been probed yet":                 {probe.Evidence{}, fleet.Registered{}, true},
		"it answers":                                 {good, fleet.Registered{}, true},
		"its port times out":                         {probe.Evidence{Verdict: probe.Silent, Probed: true, TimedOut: true, Since: now}, fleet.Registered{}, false},
		"it answered, and its machine has vanished":  {good, fleet.Registered{Vanished: true}, false},
		"it answers after its machine had vanished":  {probe.Evidence{Verdict: probe.Good, Probed: true, Since: now.Add(time.Second)}, fleet.Registered{Vanished: true}, true},
		"the agent reported that the process exited": {good, fleet.Registered{Refused: true}, false},
	} {
		c.registered.By, c.registered.Watched = "10.0.0.7", true
		var members []*fleet.Member
		evidence := map[probe.Key]probe.Evidence{}
		for n := range byte(5) {
			m := upstream(n + 1)
			m.Endpoint.Addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, 7}), uint16(80+n))
			m.Gossip, m.Probe.OnBehalf, m.Registered = netip.AddrPort{}, true, fleet.Registered{By: "10.0.0.7", Watched: true}
			evidence[probe.KeyOf(m)] = good
			members = append(members, m)
		}
		r, at := New(Options{Guard: DefaultGuard}), now.Add(-time.Minute)
		r.Decide(Input{Now: at, Settled: true, Members: members, Evidence: evidence})
		lost := *members[0]
		lost.Liveness, lost.Since, lost.Registered = fleet.Dead, now, c.registered
		members, evidence = append([]*fleet.Member{&lost}, members[1:]...), maps.Clone(evidence)
		if delete(evidence, probe.KeyOf(&lost)); c.evidence != (probe.Evidence{}) {
			evidence[probe.KeyOf(&lost)] = c.evidence
		}
		resumedAt := now.Add(-gossipRecoveryTime / 2) // Gossip may not have found all members since this pause.
		snap, _ := r.Decide(Input{Now: now, Settled: true, Members: members, Evidence: evidence, ResumedAt: resumedAt})
		if got := snap.InService()[lost.ID]; got != c.served {
			t.Errorf("%s: served is %t, want the opposite", name, got)
		}
	}
}

func TestUnhealthyContainerOfALostAgentIsMarkedHealthyWhenProbesStartPassing(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	m := upstream(1)
	m.Liveness, m.Since, m.Endpoint.Health, m.Probe.OnBehalf = fleet.Dead, now, fleet.Unhealthy, true
	m.Registered = fleet.Registered{By: "10.0.0.7", Watched: true}
	// An unhealthy container may keep its port open, so only a newer probe result is a recovery.
	for since, want := range map[time.Duration]string{-time.Minute: StateUnhealthy, time.Second: StateHealthy} {
		if got := proposalForMember(m, probe.Evidence{Verdict: probe.Good, Probed: true, Since: now.Add(since)}); got.state != want {
			t.Errorf("with probes passing since %s after the loss of its agent, the endpoint has the wrong state %s", since, got.state)
		}
	}
}
