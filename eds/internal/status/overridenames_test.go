package status_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// containerRun returns a run of the container NAME@MACHINE of the service web. n is both its ID and its port.
func containerRun(n byte, key string) *fleet.Member {
	name, machine, _ := strings.Cut(key, "@")
	return &fleet.Member{
		ID: uuid.UUID{n}, Role: fleet.RoleUpstream, Service: "web", Liveness: fleet.Alive,
		Probe:      fleet.Probe{Kind: fleet.ProbeNone, OnBehalf: true},
		Registered: fleet.Registered{By: "10.0.0.7", Watched: true},
		Endpoint: fleet.Endpoint{
			Addr: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.7"), uint16(n)), Weight: 1, Health: fleet.Healthy,
			Tags: map[string]string{agentproto.TagContainer: name, agentproto.TagMachine: machine},
		},
	}
}

func TestOverrideThatLosesItsContainerIsReported(t *testing.T) {
	type fleetState = []*fleet.Member
	first, renamed := containerRun(1, "a@m1"), containerRun(1, "b@m1")
	exited := containerRun(1, "a@m1")
	exited.Liveness, exited.Registered.Refused = fleet.Dead, true
	heir := containerRun(1, "b@m1")
	heir.ID, heir.PortChoice = uuid.UUID{7}, fleet.PortFixed
	exitedHeir := *heir
	exitedHeir.Liveness, exitedHeir.Registered.Refused = fleet.Dead, true
	unhealthy := containerRun(1, "b@m1")
	unhealthy.Endpoint.Health = fleet.Unhealthy
	elsewhere := containerRun(2, "a@m2")
	elsewhere.Endpoint.Addr = netip.MustParseAddrPort("10.0.0.8:2")
	unconfirmed := containerRun(2, "a@m2")
	unconfirmed.Registered.Unconfirmed = true
	page := containerRun(2, "")
	page.Endpoint.Tags = nil

	byName := func(key string, state override.State) override.Override {
		return override.Override{Service: "web", Endpoint: key, State: state}
	}
	list := func(mode override.Mode, members ...*fleet.Member) []override.Override {
		o := override.Override{Service: "web", Mode: mode}
		for _, m := range members {
			o.Endpoints = append(o.Endpoints, override.Endpoint{Endpoint: m.Endpoint})
		}
		return []override.Override{o}
	}
	drain, exclude := []override.Override{byName("a@m1", override.Drain)}, []override.Override{byName("a@m1", override.Exclude)}
	force := byName(first.Endpoint.Addr.String(), override.Force)
	force.Stamp.Wall = 1
	weight := []override.Override{{Key: drain[0].Key, Weight: 5}}
	machine := []override.Override{{Key: override.Selection{override.WithTag + agentproto.TagMachine: "m1"}.Key(), State: override.Drain}}
	expiring := func(overrides []override.Override) []override.Override {
		o := overrides[0]
		o.Until = time.Now().Add(90*time.Minute - time.Second)
		return []override.Override{o}
	}
	pin, movedPin := list(override.Pin, first), list(override.Pin, containerRun(9, "a@m1"))

	// Each case begins with the container "first", and goes through its states.
	for name, tt := range map[string]struct {
		overrides []override.Override
		states    []fleetState
		want      string
	}{
		"it is running":                    {drain, nil, ""},
		"it has restarted":                 {drain, []fleetState{{exited, containerRun(2, "a@m1")}}, ""},
		"it has exited":                    {drain, []fleetState{{exited}}, "note a@m1"},
		"it has been replaced":             {drain, []fleetState{{containerRun(2, "b@m1")}}, "note a@m1"},
		"another machine has a namesake":   {drain, []fleetState{{elsewhere}}, "note a@m1"},
		"it has escaped a drain":           {drain, []fleetState{{renamed}}, "problem a@m1: rollcall drain web b@m1"},
		"it has escaped an exclusion":      {exclude, []fleetState{{renamed}}, "problem a@m1: rollcall exclude web b@m1"},
		"it has escaped a weight":          {weight, []fleetState{{renamed}}, "note a@m1"},
		"it has escaped and restarted":     {drain, []fleetState{{renamed}, {}, {containerRun(2, "b@m1")}}, "problem a@m1: rollcall drain web b@m1"},
		"another has taken its old name":   {drain, []fleetState{{renamed, containerRun(2, "a@m1")}}, "problem a@m1: rollcall drain web b@m1"},
		"it has its old name again":        {drain, []fleetState{{renamed}, {first}}, ""},
		"it is drained under its new name": {append(drain[:1:1], byName("b@m1", override.Drain)), []fleetState{{renamed}}, "note a@m1"},
		"its machine has a new name":       {drain, []fleetState{{containerRun(1, "a@m2")}}, "problem a@m1: rollcall drain web a@m2"},
		"its machine reboots with one":     {drain, []fleetState{{exited}, {containerRun(2, "a@m2")}}, "problem a@m1: rollcall drain web a@m2"},
		"a second agent has a namesake":    {drain, []fleetState{{containerRun(2, "a@m2"), containerRun(3, "a@m1")}}, ""},
		"a pin still serves its address":   {pin, []fleetState{{renamed}}, "note a@m1"},
		"a successor has inherited a pin":  {pin, []fleetState{{heir}}, ""},
		"that successor has exited":        {pin, []fleetState{{&exitedHeir}}, "note a@m1"},
		"it has escaped a pin":             {movedPin, []fleetState{{renamed}}, "problem a@m1: rollcall pin web b@m1"},
		"it is renamed and then drained":   {append(pin[:1:1], byName("b@m1", override.Drain)), []fleetState{{renamed}}, "note a@m1"},
		"it is renamed and then excluded":  {append(pin[:1:1], byName("b@m1", override.Exclude)), []fleetState{{renamed}}, "note a@m1"},
		"it is renamed and unhealthy":      {movedPin, []fleetState{{unhealthy}}, "note a@m1"},
		"a pin has a new namesake":         {movedPin, []fleetState{{renamed, containerRun(9, "a@m1")}}, ""},
		"it has escaped a longer pin": {
			list(override.Pin, containerRun(8, "a@m1"), containerRun(9, "a@m1")), []fleetState{{renamed}}, "problem a@m1",
		},
		"the drain that it has escaped expires": {
			expiring(drain), []fleetState{{renamed}}, "problem a@m1: rollcall drain --for 90m web b@m1",
		},
		"the drain of a renamed machine expires": {
			expiring(machine), []fleetState{{containerRun(1, "a@m2")}}, "problem m1: rollcall drain --machine m2 --for 90m",
		},
		"a pin serves the renamed machine": {
			append(list(override.Pin, containerRun(1, "a@m0")), machine...), []fleetState{{containerRun(1, "a@m2")}},
			"note a@m0; problem m1: rollcall drain --machine m2",
		},
		"a later force of its address outranks the drain": {append([]override.Override{force}, drain...), nil, ""},
		"its machine reboots with a new name at once": {
			drain, []fleetState{{exited, containerRun(2, "a@m2")}}, "problem a@m1: rollcall drain web a@m2",
		},
		"its machine had a third name in between": {
			drain, []fleetState{{unconfirmed, containerRun(3, "a@m3")}}, "problem a@m1: rollcall drain web a@m3",
		},
		"the drain still keeps the pin of the renamed machine out": {
			append(machine[:1:1], pin...), []fleetState{{containerRun(1, "a@m2")}}, "note m1; problem a@m1: rollcall pin web a@m2",
		},
		"a pinned page has the port that the renamed machine has lost": {
			append(machine[:1:1], list(override.Pin, page)...), []fleetState{{unconfirmed}}, "note m1",
		},
		"it has two overrides":          {append(pin[:1:1], weight...), []fleetState{{}}, "note a@m1"},
		"a merged list has its tags":    {list(override.Merge, first), []fleetState{{}}, ""},
		"a drained machine is running":  {machine, nil, ""},
		"a drained machine has stopped": {machine, []fleetState{{exited}}, "note m1"},
		"a drained machine is renamed":  {machine, []fleetState{{containerRun(1, "a@m2")}}, "problem m1: rollcall drain --machine m2"},
	} {
		t.Run(name, func(t *testing.T) {
			var tracker status.RenameTracker
			in := status.Input{Now: time.Now(), Overrides: tt.overrides}
			for _, members := range slices.Concat([]fleetState{{first}}, tt.states) {
				in.Snapshot, _ = registry.New(registry.Options{}).
					Decide(registry.Input{Now: in.Now, Settled: true, Members: members, Overrides: tt.overrides})
				in.OverrideRenames = tracker.Observe(in.Snapshot, tt.overrides)
			}
			result := status.Evaluate(in)
			var got []string
			for severity, findings := range map[string][]client.Finding{"problem": result.Problems, "note": result.Notes} {
				for _, f := range findings {
					if f.Kind == string(finding.KindDrainMissed) {
						got = append(got, strings.TrimSuffix(severity+" "+f.Name+": "+f.Then, ": "))
					}
				}
			}
			slices.Sort(got)
			if strings.Join(got, "; ") != tt.want {
				t.Errorf("the status has %q, want %q", got, tt.want)
			}
		})
	}
}
