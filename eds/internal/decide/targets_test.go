package decide

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// After any sequence of changes, the targets equal those computed from scratch, apart from the abandoned members.
// update must also report whether the list changed.
func TestIncrementalProbeTargetsMatchTargetsFromScratch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now := time.Unix(1, 0)
		var kept targetSet
		pool, evidence := map[byte]*fleet.Member{}, map[probe.Key]probe.Evidence{}
		abandoned := map[probe.Key]bool{}
		for range rapid.IntRange(1, 80).Draw(t, "turns") {
			now = now.Add(time.Duration(rapid.IntRange(0, 90).Draw(t, "seconds")) * time.Second)
			changeTarget(t, now, pool, evidence)
			members := slices.SortedFunc(maps.Values(pool), fleet.CompareIDs)
			overrides := probedList(rapid.IntRange(0, 2).Draw(t, "manual hosts"))
			before := kept.list
			moved := kept.update(now, members, overrides, evidence)
			var want []*probe.Target
			want, abandoned = targetsFromScratch(now, members, overrides, evidence, abandoned)
			if !reflect.DeepEqual(append([]*probe.Target(nil), kept.list...), want) {
				t.Fatalf("the targets are %v, want %v", kept.list, want)
			}
			if same := slices.EqualFunc(before, want, func(a, b *probe.Target) bool { return *a == *b }); moved == same {
				t.Fatalf("the list is unchanged: %t, but update reported a change: %t", same, moved)
			}
		}
	})
}

// targetsFromScratch computes the targets with no history except which members were abandoned before.
func targetsFromScratch(now time.Time, members []*fleet.Member, overrides []override.Override, evidence map[probe.Key]probe.Evidence, before map[probe.Key]bool) (list []*probe.Target, abandoned map[probe.Key]bool) {
	abandoned = map[probe.Key]bool{}
	for _, m := range members {
		target := targetOf(m, turnOf(uuid.UUID{}, members))
		if target == nil {
			continue
		}
		if m.Liveness == fleet.Dead && (before[target.Key] || shouldAbandon(now, m, evidence[target.Key])) {
			abandoned[target.Key] = true
			continue
		}
		list = append(list, target)
	}
	list = append(list, manualTargets(overrides, turnOf(uuid.UUID{}, members))...)
	slices.SortFunc(list, probe.CompareTargets)
	return list, abandoned
}

// changeTarget makes one random change to a member or its probe result.
func changeTarget(t *rapid.T, now time.Time, pool map[byte]*fleet.Member, evidence map[probe.Key]probe.Evidence) {
	n := byte(rapid.IntRange(1, 2).Draw(t, "member"))
	m := fleet.Member{
		ID: uuid.UUID{n}, Role: fleet.RoleUpstream, Service: "myservice", Liveness: fleet.Alive, Since: now,
		Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, n}), 80), Weight: 1, Health: fleet.Healthy},
		Probe:    fleet.Probe{Kind: fleet.ProbeTCP}, Gossip: netip.MustParseAddrPort("10.0.0.1:7946"),
	}
	if was := pool[n]; was != nil {
		m = *was
	}
	switch rapid.SampledFrom([]string{"weight", "dead", "dead", "dead", "alive", "left", "forgotten", "draining", "quarantine", "behalf", "moved", "evidence", "evidence", "evidence", "nothing"}).Draw(t, "event") {
	case "weight":
		m.Endpoint.Weight++
	case "dead":
		m.Liveness, m.Since = fleet.Dead, now
	case "alive":
		m.Liveness, m.Since = fleet.Alive, now
	case "left":
		m.Liveness, m.Since = fleet.Left, now
	case "forgotten":
		delete(pool, n)
		return
	case "draining":
		m.Endpoint.Health = fleet.Draining
	case "quarantine":
		m.Quarantine = "bad"
	case "behalf":
		m.Probe.OnBehalf = !m.Probe.OnBehalf
	case "moved":
		m.Endpoint.Addr = netip.AddrPortFrom(m.Endpoint.Addr.Addr(), m.Endpoint.Addr.Port()^1)
	case "evidence":
		evidence[probe.KeyOf(&m)] = probe.Evidence{Verdict: rapid.SampledFrom([]probe.Verdict{probe.Good, probe.Silent, probe.Dead, probe.Replaced}).Draw(t, "verdict")}
		return
	case "nothing":
		return
	}
	pool[n] = &m
}

// probedList returns a manual list of n endpoints with probes enabled.
func probedList(n int) []override.Override {
	o := override.Override{Service: "manual", Mode: override.Merge}
	for i := range n {
		o.Endpoints = append(o.Endpoints, override.Endpoint{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, 0, byte(i)}), 80), Weight: 1, Probe: true})
	}
	return []override.Override{o}
}

func TestLiveServersTakeTurnsProbingInOrderOfServerID(t *testing.T) {
	server := func(n byte, l fleet.Liveness) *fleet.Member {
		return &fleet.Member{ID: uuid.UUID{n}, Role: fleet.RoleEDS, Liveness: l}
	}
	members := []*fleet.Member{server(1, fleet.Alive), server(2, fleet.Dead), server(3, fleet.Alive), server(5, fleet.Alive),
		{ID: uuid.UUID{4}, Role: fleet.RoleUpstream, Liveness: fleet.Alive}}
	// Server 4 is not listed as an EDS server.
	for self, want := range map[byte]healthcheck.Turn{1: {Index: 0, Count: 3}, 3: {Index: 1, Count: 3}, 5: {Index: 2, Count: 3}, 4: {Index: 2, Count: 4}} {
		if got := turnOf(uuid.UUID{self}, members); got != want {
			t.Errorf("server %d has turn %+v, want %+v", self, got, want)
		}
	}
}

// How a member was registered determines how it is probed.
// There are no turns if the application's member reports its health.
func TestServersTakeTurnsProbingThirdPartyApplications(t *testing.T) {
	gossips, elsewhere := netip.MustParseAddrPort("10.0.0.1:7946"), netip.MustParseAddrPort("10.0.0.2:7946")
	for _, tt := range []struct {
		probe  fleet.Probe
		gossip netip.AddrPort
		want   *probe.Target // Key and Kind are filled in below.
	}{
		{fleet.Probe{Kind: fleet.ProbeHTTP}, gossips, &probe.Target{Gossip: gossips}},
		{fleet.Probe{Kind: fleet.ProbeHTTP, OnBehalf: true}, gossips, &probe.Target{ThirdParty: true, Gossip: gossips, Turn: healthcheck.Turn{Index: 1, Count: 4}}},
		{fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true}, elsewhere, &probe.Target{ThirdParty: true, Turn: healthcheck.Turn{Index: 1, Count: 4}}},
		{fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true}, netip.AddrPort{}, &probe.Target{ThirdParty: true, Registered: true, Turn: healthcheck.Turn{Index: 1, Count: 3}}},
		{fleet.Probe{Kind: fleet.ProbeNone, OnBehalf: true}, gossips, &probe.Target{Gossip: gossips}},
		{fleet.Probe{Kind: fleet.ProbeNone}, netip.AddrPort{}, nil},
	} {
		m := &fleet.Member{ID: uuid.UUID{1}, Role: fleet.RoleUpstream, Liveness: fleet.Alive, Probe: tt.probe, Gossip: tt.gossip, Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.1:80")}}
		if !tt.gossip.IsValid() {
			m.Registered.By = "a program"
		}
		got := targetOf(m, healthcheck.Turn{Index: 1, Count: 3})
		if want := tt.want; want != nil {
			want.Key, want.Kind = probe.KeyOf(m), tt.probe.Kind
		}
		if (got == nil) != (tt.want == nil) || (got != nil && *got != *tt.want) {
			t.Errorf("%+v: %+v, want %+v", tt.probe, got, tt.want)
		}
	}
}

func TestOnlyAdmittedUpstreamsThatMayStillRunAreProbed(t *testing.T) {
	for name, tt := range map[string]struct {
		change   func(*fleet.Member)
		isProbed bool
	}{
		"it is overdue":     {overdue, true},
		"it has left":       {stopped, false},
		"it has exited":     {exited, false},
		"it is quarantined": {func(m *fleet.Member) { m.Quarantine = "rejected" }, false},
		"it is a server":    {func(m *fleet.Member) { m.Role = fleet.RoleEDS }, false},
	} {
		if target := targetOf(container("pay-1", 1, checkedByTCP, tt.change), healthcheck.Turn{}); (target != nil) != tt.isProbed {
			t.Errorf("%s: the target is %+v", name, target)
		}
	}
}

func checkedByTCP(m *fleet.Member) { m.Probe.Kind = fleet.ProbeTCP }

func TestProberLearnsOfAVanishedMachineOnlyForAHealthyEndpoint(t *testing.T) {
	for _, tt := range []struct {
		hasVanished bool
		health      fleet.Health
		want        bool
	}{{true, fleet.Healthy, true}, {true, fleet.Unhealthy, false}, {false, fleet.Healthy, false}} {
		m := container("pay-1", 1, checkedByTCP)
		m.Registered.Vanished, m.Endpoint.Health = tt.hasVanished, tt.health
		if since := targetOf(m, healthcheck.Turn{}).Vanished; since.Equal(m.Since) != tt.want {
			t.Errorf("%+v: the target has vanished since %v", tt, since)
		}
	}
}

func TestProberLearnsThatAContainerHangsOrIsPaused(t *testing.T) {
	for health, want := range map[fleet.Health]bool{fleet.Healthy: false, fleet.Hanging: true, fleet.Unhealthy: true} {
		m := container("pay-1", 1, checkedByTCP)
		m.Endpoint.Health = health
		if got := targetOf(m, healthcheck.Turn{}).ReportedDown; got != want {
			t.Errorf("with the health %s, ReportedDown is %t", health, got)
		}
	}
}

func TestManualEndpointsAreProbedOnRequestWithTheirServicesProtocol(t *testing.T) {
	overrides := probedList(2)
	overrides[0].Endpoints[1].Probe = false
	settings := override.Override{Service: "manual", Endpoint: override.SettingsKey,
		Protocol: override.HTTPS}
	overrides = append(overrides, settings)
	var kept targetSet
	var servers []*fleet.Member
	for n := range 2 { // The servers share the work as they join.
		servers = append(slices.Clone(servers), &fleet.Member{ID: uuid.UUID{byte(n)}, Role: fleet.RoleEDS, Liveness: fleet.Alive})
		kept.update(time.Time{}, servers, overrides, nil)
		if len(kept.list) != 1 {
			t.Fatalf("there are %d targets, want 1", len(kept.list))
		}
		if got := kept.list[0]; got.Addr != overrides[0].Endpoints[0].Addr || !got.TLS || got.Turn.Count != len(servers) {
			t.Errorf("with %d servers, the target is %+v", len(servers), got)
		}
	}
}

func TestPortOfAMergedAddressIsCheckedOnceItsContainerHasExited(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		pay := container("pay-1", 1)
		m.run(pay)
		merged := pinOf(pay)
		merged.Mode = override.Merge
		m.store(merged)
		if list := m.loop.targets.list; len(list) != 0 {
			t.Errorf("while the container runs, the targets are %v", list)
		}
		m.run(changed(pay, exited))
		if list := m.loop.targets.list; len(list) != 1 || list[0].Key != (probe.Key{Addr: atPort(1)}) {
			t.Errorf("the targets are %v, want the merged address", list)
		}
	})
}

func TestReplacedProcessStaysReplacedAfterProbingStops(t *testing.T) {
	m := container("pay-1", 1, checkedByTCP)
	evidence := map[probe.Key]probe.Evidence{probe.KeyOf(m): {Verdict: probe.Replaced, Probed: true}}
	var kept targetSet
	kept.update(m.Since, sorted(m), nil, evidence)
	kept.update(m.Since, sorted(changed(m, overdue)), nil, evidence)
	if e := kept.finalEvidence[probe.KeyOf(m)]; len(kept.list) != 0 || e.Verdict != probe.Replaced {
		t.Errorf("there are %d targets and the final evidence %+v", len(kept.list), e)
	}
}

func TestDeadProcessStaysMarkedDeadAfterProbingStops(t *testing.T) {
	m := &fleet.Member{ID: uuid.UUID{1}, Role: fleet.RoleUpstream, Liveness: fleet.Dead, Since: time.Unix(1, 0), Probe: fleet.Probe{Kind: fleet.ProbeTCP}, Gossip: netip.MustParseAddrPort("10.0.0.1:7946")}
	other := &fleet.Member{ID: uuid.UUID{2}, Role: fleet.RoleUpstream, Liveness: fleet.Alive, Probe: fleet.Probe{Kind: fleet.ProbeTCP}, Gossip: m.Gossip}
	dead := probe.Evidence{Verdict: probe.Dead, Probed: true, Since: time.Unix(1, 0)}
	var kept targetSet
	kept.update(time.Unix(2, 0), []*fleet.Member{m}, nil, map[probe.Key]probe.Evidence{probe.KeyOf(m): dead})
	if len(kept.list) != 1 || len(kept.finalEvidence) != 0 {
		t.Fatalf("right after the death, there are %d targets and the final evidence %v, want 1 and none", len(kept.list), kept.finalEvidence)
	}
	later := m.Since.Add(2 * deadProbeTime)
	kept.update(later, []*fleet.Member{m}, nil, map[probe.Key]probe.Evidence{probe.KeyOf(m): dead})
	for range 2 { // The verdict must survive when the prober drops its evidence and another target appears.
		if e := kept.finalEvidence[probe.KeyOf(m)]; e.Verdict != probe.Dead || e.Probed || !e.Since.Equal(dead.Since) {
			t.Fatalf("the final evidence is %+v, want the original verdict Dead", e)
		}
		kept.update(later, []*fleet.Member{m, other}, nil, nil)
	}
}
