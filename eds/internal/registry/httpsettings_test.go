package registry

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// declaring returns a member that declares settings. A member with a higher number has started later.
func declaring(n byte, service string, settings fleet.HTTPSettings) *fleet.Member {
	m := memberWithRoutes(n, service)
	m.Settings, m.Started = settings, epoch.Add(time.Duration(n)*time.Second)
	return m
}

func TestServiceUsesTheHTTPSettingsThatMostEndpointsDeclare(t *testing.T) {
	none, internal := fleet.HTTPSettings{}, fleet.HTTPSettings{Internal: "true"}
	short, long := fleet.HTTPSettings{RequestTimeout: "1s"}, fleet.HTTPSettings{RequestTimeout: "9s"}
	web := func(n byte, s fleet.HTTPSettings) *fleet.Member { return declaring(n, "web", s) }
	r := New(Options{}) // One registry sees all cases in turn, so the result must not depend on what came before.
	for _, tt := range []struct {
		name    string
		members []*fleet.Member
		want    fleet.HTTPSettings
	}{
		{"the majority wins", []*fleet.Member{web(1, short), web(2, short), web(3, long)}, short},
		{"the newest endpoint breaks a tie", []*fleet.Member{web(1, short), web(3, long)}, long},
		{"declaring nothing is a vote", []*fleet.Member{web(1, none), web(2, none), web(3, long)}, none},
		{"dead members have no vote", []*fleet.Member{web(1, short), lost(*web(2, long)), lost(*web(3, long))}, short},
		{"an outage keeps the settings", []*fleet.Member{lost(*web(2, long)), lost(*web(3, long))}, long},
		{"one endpoint makes it internal", []*fleet.Member{web(1, internal), web(2, none), web(3, none)}, internal},
		{"the last such endpoint is gone", []*fleet.Member{web(2, none), web(3, none)}, none},
	} {
		snap, _ := r.Decide(Input{Now: epoch, Settled: true, Members: tt.members})
		if got := snap.Services[0].HTTPSettings; got != tt.want || snap.Routes.Rules[0].Settings != tt.want {
			t.Errorf("%s: the service has %+v and its route %+v", tt.name, got, snap.Routes.Rules[0].Settings)
		}
		if hidden := snap.Routes.Public != nil && len(snap.Routes.Public.Rules) == 0; hidden != tt.want.IsInternal() {
			t.Errorf("%s: the public table is %+v", tt.name, snap.Routes.Public)
		}
	}
}

func TestCanaryOrEndpointThatIsTakenOutDoesNotDecideTheHTTPSettings(t *testing.T) {
	ofOld, ofCanary := fleet.HTTPSettings{StripPrefix: "true"}, fleet.HTTPSettings{RequestTimeout: "1s"}
	old, canary := declaring(1, "web", ofOld), declaring(2, "web", ofCanary) // The canary would win a tie.
	canary.Endpoint.Tags = map[string]string{"version": "2"}
	unhealthy := func(m fleet.Member) *fleet.Member {
		m.Endpoint.Health = fleet.Unhealthy
		return &m
	}
	canaryAt := func(percent split.Share) override.Override {
		share := percent * split.Whole / 100
		return override.Override{Service: "web", Endpoint: override.SplitKey, Split: &split.Split{
			Tag: "version", Groups: []split.Group{{Value: "2", Share: share}, {Rest: true, Share: split.Whole - share}},
		}}
	}
	set := func(m *fleet.Member, state override.State) override.Override {
		return override.Override{Service: "web", Endpoint: m.Endpoint.Addr.String(), State: state}
	}
	list := func(mode override.Mode, m *fleet.Member) override.Override {
		return override.Override{Service: "web", Mode: mode, Endpoints: []override.Endpoint{{Endpoint: m.Endpoint}}}
	}
	type overrides = []override.Override
	for _, tt := range []struct {
		name        string
		old, canary *fleet.Member
		overrides   overrides
		want        fleet.HTTPSettings
	}{
		{"a canary at 0%", old, canary, overrides{canaryAt(0)}, ofOld},
		{"a canary at 25%", old, canary, overrides{canaryAt(25)}, ofOld},
		{"equal shares", old, canary, overrides{canaryAt(50)}, ofCanary},
		{"a canary at 75%", old, canary, overrides{canaryAt(75)}, ofCanary},
		{"only the canary serves", unhealthy(*old), canary, overrides{canaryAt(25)}, ofCanary},
		{"the largest group is unhealthy", old, unhealthy(*canary), overrides{canaryAt(75)}, ofOld},
		{"the largest group is drained", old, canary, overrides{set(canary, override.Drain), canaryAt(75)}, ofOld},
		{"the only copy restarts", unhealthy(*old), canary, overrides{canaryAt(0)}, ofOld},
		{"only a canary at 0% is left", lost(*old), canary, overrides{canaryAt(0)}, ofCanary},
		{"a drain", old, canary, overrides{set(canary, override.Drain)}, ofOld},
		{"an exclusion", old, canary, overrides{set(canary, override.Exclude)}, ofOld},
		{"all are drained", old, unhealthy(*canary), overrides{set(old, override.Drain), set(canary, override.Drain)}, ofOld},
		{"a pin", old, canary, overrides{list(override.Pin, old)}, ofOld},
		{"forced despite a pin", old, canary, overrides{list(override.Pin, old), set(canary, override.Force)}, ofCanary},
		{"a merged address keeps its vote", old, canary, overrides{list(override.Merge, canary)}, ofCanary},
	} {
		in := Input{Now: epoch, Settled: true, Members: []*fleet.Member{tt.old, tt.canary}}
		for _, o := range tt.overrides {
			in.Overrides = append(in.Overrides, stamped(1, o))
		}
		if snap, _ := New(Options{}).Decide(in); snap.Services[0].HTTPSettings != tt.want {
			t.Errorf("%s: the service has %+v, want %+v", tt.name, snap.Services[0].HTTPSettings, tt.want)
		}
	}

	canary.Settings.Internal = "true"
	snap, _ := New(Options{}).Decide(Input{
		Now: epoch, Settled: true, Members: []*fleet.Member{old, canary}, Overrides: overrides{stamped(1, canaryAt(0))},
	})
	if !snap.Services[0].HTTPSettings.IsInternal() {
		t.Error("a canary at 0% that declares internal must still make the service internal")
	}
}

// The explanation of each setting shows whether an operator or the endpoints chose it.
func TestOverridingOneHTTPSettingLeavesOtherSettingsUnchanged(t *testing.T) {
	declared := fleet.HTTPSettings{Sticky: "true", StripPrefix: "true"}
	set := stamped(1, override.Override{Service: "web", Endpoint: override.SettingsKey})
	set.StripPrefix = "false"
	snap, _ := New(Options{}).Decide(Input{
		Now: epoch, Settled: true, Overrides: []override.Override{set},
		Members: []*fleet.Member{declaring(1, "web", declared), declaring(2, "web", declared), memberWithRoutes(3, "web")},
	})
	s := snap.Services[0]
	if s.HTTPSettings != (fleet.HTTPSettings{Sticky: "true"}) || s.ApertureSize(100, 10) != 0 {
		t.Errorf("the settings are %+v, and the aperture is %d", s.HTTPSettings, s.ApertureSize(100, 10))
	}
	var got []string
	for _, rule := range s.SettingRules(declared) {
		got = append(got, rule.Rule+": "+rule.Result)
	}
	want := []string{
		"strip-prefix: the service uses false, which an operator has set; this endpoint declares true",
		"sticky: the service uses true, which 2 of 3 endpoints declare; this endpoint declares true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWeightedRouteUsesTheHTTPSettingsOfTheServiceWithTheHighestWeight(t *testing.T) {
	split := stamped(1, override.Override{
		Route: "a.example",
		To:    []override.Target{{Service: "next", Weight: 5}, {Service: "shop", Weight: 95}},
	})
	snap, _ := New(Options{}).Decide(Input{
		Now: epoch, Settled: true, Overrides: []override.Override{split},
		Members: []*fleet.Member{
			declaring(1, "shop", fleet.HTTPSettings{RequestTimeout: "1s", Internal: "true"}),
			declaring(2, "next", fleet.HTTPSettings{RetryOn: "503"}),
		},
	})
	all, public := snap.Routes.Rules[0], snap.Routes.Public.Rules[0]
	if all.Settings != (fleet.HTTPSettings{RequestTimeout: "1s"}) ||
		!strings.Contains(all.SettingsNote, "next gets the request-timeout, retry-on of shop") {
		t.Errorf("the route is %+v", all)
	}
	if len(public.To) != 1 || public.To[0].Service != "next" || public.Settings != (fleet.HTTPSettings{RetryOn: "503"}) {
		t.Errorf("the route for outside callers is %+v", public)
	}
}

func TestSecondRegistrationOfAnAddressDoesNotExposeAnInternalService(t *testing.T) {
	first, second := declaring(1, "admin", fleet.HTTPSettings{Internal: "true", Sticky: "true"}), declaring(2, "admin", fleet.HTTPSettings{})
	second.Endpoint.Addr = first.Endpoint.Addr
	r := New(Options{})
	snap, _ := r.Decide(Input{Now: epoch, Settled: true, Members: []*fleet.Member{first, second}})
	if got := snap.Services[0].HTTPSettings; got != (fleet.HTTPSettings{Internal: "true"}) {
		t.Errorf("while both are alive, the settings are %+v", got)
	}
	snap, _ = r.Decide(Input{Now: epoch, Settled: true, Members: []*fleet.Member{lost(*first), second}})
	if got := snap.Services[0].HTTPSettings; got != (fleet.HTTPSettings{}) {
		t.Errorf("after the first is lost, the settings are %+v", got)
	}
}
