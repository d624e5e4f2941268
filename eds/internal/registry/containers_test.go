package registry

import (
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// byAgent makes m the container pay-1 of the machine m1.
func byAgent(m *fleet.Member) {
	m.Registered = fleet.Registered{By: "m1", Watched: true}
	m.Endpoint.Tags = map[string]string{"container": "pay-1", "machine": "m1"}
}

func exited(m *fleet.Member)      { m.Liveness, m.Registered.Refused = fleet.Dead, true }
func unconfirmed(m *fleet.Member) { m.Liveness, m.Registered.Unconfirmed = fleet.Dead, true }

// overrideFor returns an override of myservice for an address, an ID or a container.
func overrideFor(endpoint string, state override.State) override.Override {
	return override.Override{Service: "myservice", Endpoint: endpoint, State: state}
}

func TestOverridesApplyToAContainersPortOnlyWhileTheContainerMayHaveIt(t *testing.T) {
	running, gone := upstream(1, byAgent), upstream(1, byAgent, exited)
	unhealthy := upstream(1, byAgent, func(m *fleet.Member) { m.Endpoint.Health = fleet.Unhealthy })
	force := overrideFor(running.Endpoint.Addr.String(), override.Force)
	drainByName, drainByID := overrideFor("pay-1@m1", override.Drain), overrideFor(running.ID.String(), override.Drain)
	pinnedPage, pinnedContainer := manual(override.Pin, 8081), manual(override.Pin, 8081)
	pinnedContainer.Endpoints[0].Tags = running.Endpoint.Tags
	type overrides = []override.Override
	for name, tt := range map[string]struct {
		member    *fleet.Member
		overrides overrides
		isServed  bool
	}{
		"a forced, unhealthy container":                      {unhealthy, overrides{force}, true},
		"a forced container that has exited":                 {gone, overrides{force}, false},
		"a forced process that has exited":                   {upstream(1, exited), overrides{force}, false},
		"a container that is drained by name":                {running, overrides{drainByName}, false},
		"the pinned address of that container":               {running, overrides{pinnedPage, drainByName}, false},
		"that address after the container has exited":        {gone, overrides{pinnedPage, drainByName}, true},
		"a pinned address without a drain":                   {gone, overrides{pinnedPage}, true},
		"a pinned address whose process is drained by ID":    {gone, overrides{pinnedPage, drainByID}, false},
		"a drained container that is pinned and unconfirmed": {upstream(1, byAgent, unconfirmed), overrides{pinnedContainer, drainByName}, false},
	} {
		s := decideOnce(Input{Members: []*fleet.Member{tt.member}, Overrides: tt.overrides})
		if got := len(s.Served()) > 0; got != tt.isServed {
			t.Errorf("%s: served is %t", name, got)
		}
	}
}

func TestPinnedContainerThatIsAwayDoesNotShowTheHealthOfItsPortsNewOwner(t *testing.T) {
	pin := manual(override.Pin, 8081)
	pin.Endpoints[0].IsAway = true
	s := decideOnce(Input{Members: []*fleet.Member{upstream(1)}, Overrides: []override.Override{pin}})
	if ep := s.Endpoints[0]; ep.Source != Manual || ep.State != StateDead || ep.Served {
		t.Errorf("the pinned endpoint is %+v, want it dead", ep)
	}
}

func TestOverridesByNameAndAddressOutlastAContainersProcess(t *testing.T) {
	m := upstream(1, byAgent)
	in := Input{Members: []*fleet.Member{m}}
	if got := decideOnce(in).Endpoints[0].LastingOverrides(); len(got) != 0 {
		t.Errorf("without overrides, %d are lasting", len(got))
	}
	for _, endpoint := range []string{m.ID.String(), m.Endpoint.Addr.String(), "pay-1@m1"} {
		in.Overrides = append(in.Overrides, overrideFor(endpoint, override.Drain))
	}
	var got []string
	for _, o := range decideOnce(in).Endpoints[0].LastingOverrides() {
		got = append(got, o.Endpoint)
	}
	if want := []string{"pay-1@m1", m.Endpoint.Addr.String()}; !slices.Equal(got, want) {
		t.Errorf("the lasting overrides are %q, want %q", got, want)
	}
}

func TestNameInAnOverrideIsUnmatchedUnlessSomethingRunsUnderIt(t *testing.T) {
	running, lost := upstream(1, byAgent), upstream(1, byAgent, unconfirmed)
	fixedPort := func(m *fleet.Member) { m.PortChoice = fleet.PortFixed }
	list := func(mode override.Mode, names ...string) override.Override {
		o := manual(mode, []uint16{8081, 8082}[:len(names)]...)
		for i, name := range names {
			o.Endpoints[i].Tags = map[string]string{"container": name, "machine": "m1"}
		}
		return o
	}
	drainOf := func(machine string) override.Override {
		return override.Override{Key: override.Selection{override.WithTag + "machine": machine}.Key(), State: override.Drain}
	}
	for name, tt := range map[string]struct {
		member   *fleet.Member
		override override.Override
		want     string
	}{
		"the container runs":                {running, overrideFor("pay-1@m1", override.Drain), ""},
		"only another container runs":       {running, overrideFor("pay-2@m1", override.Drain), "pay-2@m1"},
		"the container has lost its port":   {lost, overrideFor("pay-1@m1", override.Drain), "pay-1@m1"},
		"the machine runs":                  {running, drainOf("m1"), ""},
		"only another machine runs":         {running, drainOf("m2"), "m2"},
		"the machine's containers are gone": {lost, drainOf("m1"), "m1"},
		"a merged list has stale tags":      {running, list(override.Merge, "old"), ""},
		"a pinned port is taken by chance":  {running, list(override.Pin, "old"), "old@m1"},
		"one pinned container has an heir":  {upstream(1, byAgent, fixedPort), list(override.Pin, "old", "older"), "older@m1"},
		"the heir has lost its port":        {upstream(1, byAgent, fixedPort, unconfirmed), list(override.Pin, "old"), "old@m1"},
	} {
		in := Input{Settled: true, Members: []*fleet.Member{tt.member}, Overrides: []override.Override{tt.override}}
		if got := strings.Join(decide(in).UnmatchedNames(tt.override), " "); got != tt.want {
			t.Errorf("%s: the unmatched names are %q, want %q", name, got, tt.want)
		}
		in.Settled = false
		if got := decide(in).UnmatchedNames(tt.override); len(got) > 0 {
			t.Errorf("%s: a server that is starting reports %q", name, got)
		}
	}
	if ep := decideOnce(Input{Members: []*fleet.Member{upstream(1)}}).FindContainer(""); ep != nil {
		t.Errorf("an endpoint that is not a container was found: %+v", ep)
	}
}
