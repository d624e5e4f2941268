package registry

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Most cases use a service that is large enough for the guard, to show which failures the guard does not delay.
func TestGossipAndProbeResultsDecideWhetherAnEndpointIsServed(t *testing.T) {
	for name, lines := range map[string]string{
		"a new member is served before it was probed": `
			a join
			want served a
			want a healthy
			a late
			want served a
			a good
			want served a`,
		"a dead endpoint is removed at once": `
			a-c join
			all good
			1s a dead
			want served b c
			want a dead
			2s a lost
			want a unknown
			want quiet`,
		"dead endpoints are removed even if all die": fleetOfTen + `
			1s a-h dead
			want served i j
			want guard off
			2s all dead
			want served none
			want guard off`,
		"draining endpoints are removed even if all drain": fleetOfTen + `
			1s all draining
			want served none
			want a draining
			2s all left
			want guard off
			want a unknown`,
		"a draining endpoint is not held when it stops answering": fleetOfTen + `
			1s all draining
			2s all silent
			want served none
			want held none`,
		"failing endpoints are removed even if all fail": fleetOfTen + `
			1s all failing
			want served none
			want guard off
			want a unhealthy
			2s a good
			want served a`,
		"hanging endpoints are removed if another endpoint answers": fleetOfTen + `
			1s a-i late
			3s a-i hanging
			want served j
			want guard off
			want isolated off
			want a hanging`,
		"a hanging endpoint is removed if a manual endpoint can take over": `
			a join
			a good
			manual b
			1s a hanging
			want served b`,
		"a hanging endpoint is removed if a member that cannot be probed can take over": `
			a b join
			a good and b unable
			1s a hanging
			want served b`,
		"endpoints that report themselves unhealthy are removed": fleetOfTen + `
			1s a-f unhealthy
			want served g-j
			want a unhealthy
			2s all healthy
			want served all`,
		"a held endpoint is removed if it reports itself unhealthy": fleetOfTen + `
			1s a-f late
			2s a-f silent
			want held a-f
			3s a unhealthy
			want a unhealthy
			want held b-f`,
		"an endpoint is removed if only its serving port refuses connections": fleetOfTen + `
			1s a refused
			want served b-j
			want a refusing
			want guard off
			2s a good
			want served all`,
		"a single silent endpoint is removed": fleetOfTen + `
			1s a late
			want served all
			2.5s a silent
			want served b-j
			want a silent
			want isolated off
			60s a good
			want served all
			want quiet`,
		"a lost member is removed unless a probe has verified its ID": fleetOfTen + `
			1s a untried
			1s a lost
			want served b-j
			want a unknown
			2s b untried
			2s b answer
			2s b lost
			want served c-j
			want b silent`,
		"a passing probe with the member's ID takes precedence over gossip": fleetOfTen + `
			1s a-f lost
			want served all
			2s a late
			want served all
			4s a silent
			want served b-j`,
		"a lost member comes back with one good answer": fleetOfTen + `
			1s a late
			2s a silent
			4s a lost
			want served b-j
			want a silent
			100s a good
			want served all`,
		"a lost member does not come back with an answer of another process": fleetOfTen + `
			1s a untried
			1s a answer
			1s a lost
			want served b-j
			20m a answer
			want served b-j
			21m a good
			want served all`,
		"a lost member that answers stays when gossip has forgotten it": `
			a b join
			all good
			1s a lost
			1h a forgotten
			want served a b
			2h a dead
			want served b
			want a unknown`,
		"a lost, silent member is dropped when gossip forgets it": `
			a b join
			all good
			1s a silent
			2s a lost
			want a silent
			1h a forgotten
			want a unknown`,
		"a paused process is served as soon as it resumes": fleetOfTen + `
			1s a late
			2.5s a silent
			10s a good
			want served all`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

// The member's last change is at the epoch. The basis selects the explanation that operators get.
func TestStateOfAMemberFollowsFromHowItWasRegisteredAndWhatProbesFound(t *testing.T) {
	earlier, later := epoch.Add(-time.Minute), epoch.Add(time.Minute)
	probed := func(v probe.Verdict, since time.Time) probe.Evidence {
		return probe.Evidence{Verdict: v, Probed: true, Since: since}
	}
	var (
		lost      = func(m *fleet.Member) { m.Liveness = fleet.Dead }
		unhealthy = func(m *fleet.Member) { m.Endpoint.Health = fleet.Unhealthy }
		hanging   = func(m *fleet.Member) { m.Endpoint.Health = fleet.Hanging }
		wrapped   = func(m *fleet.Member) { m.Probe = fleet.Probe{Kind: fleet.ProbeNone, OnBehalf: true} }
		overHTTP  = func(m *fleet.Member) { m.Registered.By = "alice" }
		vanished  = func(m *fleet.Member) { m.Registered.Vanished = true }
	)
	type changes = []func(*fleet.Member)
	for name, tt := range map[string]struct {
		member   changes
		evidence probe.Evidence
		state    string
		basis    stateBasis
		since    time.Time
	}{
		"a new container":                         {changes{byAgent}, probe.Evidence{}, StateHealthy, basisObserved, epoch},
		"an exited container":                     {changes{byAgent, exited}, probe.Evidence{}, StateDead, basisAgentReported, epoch},
		"an unconfirmed container":                {changes{byAgent, exited, unconfirmed}, probe.Evidence{}, StateDead, basisUnconfirmed, epoch},
		"an ended registration":                   {changes{overHTTP, exited}, probe.Evidence{}, StateDead, basisRegistrationEnded, epoch},
		"a lost member":                           {changes{lost}, probe.Evidence{}, StateSilent, basisLostByGossip, epoch},
		"a lost agent, and a first timeout":       {changes{byAgent, lost}, probe.Evidence{Probed: true, TimedOut: true}, StateSilent, basisLostByGossip, epoch},
		"a vanished machine, and no probe":        {changes{byAgent, lost, vanished}, probe.Evidence{}, StateSilent, basisObserved, epoch},
		"unhealthy, and silent since the loss":    {changes{byAgent, lost, unhealthy}, probed(probe.Silent, later), StateUnhealthy, basisSelfReported, epoch},
		"unhealthy and lost, without an agent":    {changes{lost, unhealthy}, probed(probe.Good, later), StateUnhealthy, basisSelfReported, epoch},
		"a lost wrapper that has exited":          {changes{wrapped, lost}, probe.Evidence{Verdict: probe.Good, Probed: true, WrapperGone: true, Since: earlier}, StateHealthy, basisObserved, earlier},
		"a lost wrapper, and an unverified pass":  {changes{wrapped, lost}, probed(probe.Good, earlier), StateSilent, basisLostByGossip, epoch},
		"an overdue registration without checks":  {changes{wrapped, overHTTP, lost}, probed(probe.Good, earlier), StateSilent, basisRegistrationEnded, epoch},
		"hanging, and silent before it said so":   {changes{hanging}, probed(probe.Silent, earlier), StateHanging, basisSelfReported, earlier},
		"hanging, and silent after it said so":    {changes{hanging}, probed(probe.Silent, later), StateHanging, basisSelfReported, epoch},
		"hanging, and silent for an unknown time": {changes{hanging}, probed(probe.Silent, time.Time{}), StateHanging, basisSelfReported, epoch},
		"hanging, although probes have passed":    {changes{hanging}, probed(probe.Good, earlier), StateHanging, basisSelfReported, epoch},
	} {
		p := proposalForMember(upstream(1, tt.member...), tt.evidence)
		if p.state != tt.state || p.basis != tt.basis || !p.since.Equal(tt.since) {
			t.Errorf("%s: %s with basis %d since %v, want %s with %d since %v", name, p.state, p.basis, p.since, tt.state, tt.basis, tt.since)
		}
	}
}
