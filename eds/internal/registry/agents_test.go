package registry

import (
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Beside it others of the service are served, so that the guard has nothing to say.
func TestWhatAnAgentHasRegisteredIsServedWithoutItUnlessItsMachineVanished(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	good := probe.Evidence{Verdict: probe.Good, Probed: true, Since: now.Add(-time.Hour)}
	for name, c := range map[string]struct {
		evidence   probe.Evidence
		registered fleet.Registered
		served     bool
	}{
		"nobody has looked at it yet":               {probe.Evidence{}, fleet.Registered{}, true},
		"it answers":                                {good, fleet.Registered{}, true},
		"its port is silent":                        {probe.Evidence{Verdict: probe.Silent, Probed: true, TimedOut: true, Since: now}, fleet.Registered{}, false},
		"it answered, and its machine has vanished": {good, fleet.Registered{Vanished: true}, false},
		"it answers again after that":               {probe.Evidence{Verdict: probe.Good, Probed: true, Since: now.Add(time.Second)}, fleet.Registered{Vanished: true}, true},
		"the agent said that its program has ended": {good, fleet.Registered{Refused: true}, false},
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
		woke := now.Add(-gossipRecoveryTime / 2) // gossip may not have seen all members since
		snap, _ := r.Decide(Input{Now: now, Settled: true, Members: members, Evidence: evidence, ResumedAt: woke})
		if got := snap.InService()[lost.ID]; got != c.served {
			t.Errorf("%s: it is served: %t", name, got)
		}
	}
}

func TestContainerRecoversWithoutItsAgent(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	m := upstream(1)
	m.Liveness, m.Since, m.Endpoint.Health, m.Probe.OnBehalf = fleet.Dead, now, fleet.Unhealthy, true
	m.Registered = fleet.Registered{By: "10.0.0.7", Watched: true}
	for since, want := range map[time.Duration]string{-time.Minute: StateUnhealthy, time.Second: StateHealthy} { // it may have been ill behind an open port
		if got := proposalForMember(m, probe.Evidence{Verdict: probe.Good, Probed: true, Since: now.Add(since)}); got.state != want {
			t.Errorf("it answers since %s after its agent was lost, and is %s", since, got.state)
		}
	}
}
