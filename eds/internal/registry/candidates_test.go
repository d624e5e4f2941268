package registry

import (
	"reflect"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestOnlyOneEndpointIsServedAtASharedAddress(t *testing.T) {
	for name, lines := range map[string]string{
		"a new process replaces the old process at its address": `
			a b join
			all good
			1s a dead
			want served b
			1s a2 join
			want served a2 b
			2s a2 good
			6s a lost
			want served a2 b
			want a unknown`,
		"the old process's late death does not remove the new process": `
			a b join
			1s a2 join
			want served a2 b
			9s a lost
			want served a2 b
			10m a forgotten
			want served a2 b`,
		"a probe finds the new process before gossip does": `
			a b join
			all good
			1s a replaced
			want served b
			want a unknown
			1.2s a2 join
			want served a2 b
			5s a lost
			want served a2 b`,
		"a predecessor whose clock was ahead wins until gossip loses it": `
			a2 join
			1s a join          # It started earlier, but its clock was ahead.
			want served a
			3s a lost
			want served a2`,
		"a predecessor whose clock was ahead loses once a probe finds it replaced": `
			a2 join
			1s a join          # It started earlier, but its clock was ahead.
			want served a
			2s a replaced
			want served a2
			3s a lost
			want served a2`,
		"a restart after a graceful leave": `
			a b join
			all good
			1s a draining
			2s a left
			want served b
			2s a2 join
			want served a2 b`,
		"a superseded endpoint is removed even if the guard held it": fleetOfTen + `
			1s a-f late
			2s a-f silent
			want held a-f
			3s a2 join
			want served a2 b-j
			4s a2 left
			want served b-j
			want held b-f`,
		"the guard does not bring back a superseded endpoint": fleetOfTen + `
			1s a2 join
			1s b-g late
			2s b silent
			2s a2 left and a silent
			want held b`,
		"a lost predecessor that never identified itself does not displace a successor whose registrar is lost": `
			a b join
			a lost             # A restarted server only remembers it.
			1s a2 behalf
			a a2 answer and b good
			keep a2
			2s a a2 b late
			3s a a2 b silent
			want isolated on
			30s a2 lost
			want held a2 b`,
		"a lost process that has identified itself keeps the address from a later registrar that is lost too": `
			a b join
			all good
			keep a
			1s a2 behalf
			a2 answer
			2s a a2 b late
			3s a a2 b silent
			9s a a2 lost
			want held a b`,
		"a lost successor that no probe has reached does not displace a lost registrar's application": `
			b join
			a behalf
			a b answer
			1s a2 behalf
			2s a a2 lost
			want served a b`,
		"a manual endpoint takes precedence over a member": `
			a b join
			1s manual a
			want served a b
			2s a failing
			want served a b
			3s unpin
			want served b`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

func TestProbeResultsApplyToManuallyAddedEndpointsOnlyIfProbingIsEnabled(t *testing.T) {
	for name, lines := range map[string]string{
		"they are served before the first probe": `
			probe a
			want served a
			want a healthy`,
		"they are removed when dead or failing": `
			probe a-c
			a-c good
			1s a dead
			2s b failing
			want served c
			want a dead
			want b unhealthy
			3s a b good
			want served a-c`,
		"the guard holds them": `
			probe a-d
			a-d good
			1s a-c late
			keep a-d
			2s a-c silent
			want guard on
			want held a-c`,
		"an isolated server holds them": `
			probe a
			a good
			1s a late
			keep a
			2s a silent
			want isolated on
			1h
			want held a`,
		"flap damping applies to them": `
			probe a b
			a b good
			1s a dead
			2s a good
			3s a dead
			4s a good
			want a damped until 5s`,
		"a manual endpoint without probes ignores the results for its address": `
			manual a
			a dead
			want served a`,
		"results also apply to a list that replaces a pin": `
			c join
			c good
			pin
			probe a b
			1s a b good
			2s a dead
			want served b c`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

func TestManualEndpointHasItsStateSinceItWasListed(t *testing.T) {
	if ep := decideOnce(Input{Overrides: []override.Override{manual(override.Merge, 80)}}).Endpoints[0]; !ep.Since.Equal(epoch) {
		t.Errorf("it is %s since %v, want %v", ep.State, ep.Since, epoch)
	}
}

func TestListedAddressShowsItsMembersStateAgainWhenItsMergeBecomesAPin(t *testing.T) {
	m, r := upstream(1, func(m *fleet.Member) { m.Liveness = fleet.Left }), New(defaults)
	openPort := map[probe.Key]probe.Evidence{{Addr: m.Endpoint.Addr}: {Verdict: probe.Good, Probed: true}}
	list := manual(override.Merge, 8081)
	for _, want := range []string{StateUnprobed, StateLeft} {
		snap, _ := r.Decide(Input{Now: epoch, Members: []*fleet.Member{m}, Overrides: []override.Override{list}, Evidence: openPort})
		if got := snap.Services[0].Endpoints[0].State; got != want {
			t.Errorf("in the mode %s it is %s, want %s", list.Mode, got, want)
		}
		list.Mode = override.Pin
	}
}

// Readers compare endpoints by pointer. A reused pointer would hide a change, and a new one causes an update.
func TestEndpointKeepsItsPointerExactlyWhileItsOutcomeStaysTheSame(t *testing.T) {
	at := func(seconds time.Duration) time.Time { return epoch.Add(seconds * time.Second) }
	outcomes := []outcome{
		{served: true},
		{},
		{since: at(1), until: at(9)},
		{since: at(2), until: at(9)},
		{served: true, lying: true, since: at(1)},
		{served: true, lying: true, since: at(2)},
		{served: true, lying: true, since: at(2), basis: basisTooManyOutliers},
	}
	m := upstream(1, func(m *fleet.Member) { m.Endpoint.Health = fleet.Unhealthy })
	cand := memberCandidate(m, probe.KeyOf(m), probe.Evidence{})
	for _, first := range outcomes {
		for _, second := range outcomes {
			cached, fresh := rankedCandidate{candidate: cand}, rankedCandidate{candidate: cand}
			cached.applyOutcome(first)
			before := cached.endpoint
			cached.applyOutcome(second)
			fresh.applyOutcome(second)
			if !reflect.DeepEqual(cached.endpoint, fresh.endpoint) || (cached.endpoint == before) != (first == second) {
				t.Errorf("from %+v to %+v, the endpoint went from %p to %p: %+v", first, second, before, cached.endpoint, cached.endpoint)
			}
		}
	}
}
