package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// pool is a fleet in virtual time: a registry, a LossTracker, and an Envoy that subscribes to every service.
type pool struct {
	*testing.T
	registry  *registry.Registry
	memory    LossTracker
	members   []*fleet.Member
	evidence  map[probe.Key]probe.Evidence
	in        Input
	overrides []override.Override
	reports   map[string][]loadstats.Verdict
}

// newPool has web and cart, each with three endpoints in zones a, b and c, each of which is a machine.
func newPool(t *testing.T) *pool { return poolOf(t, "cart", "web") }

func poolOf(t *testing.T, services ...string) *pool {
	p := &pool{T: t, evidence: make(map[probe.Key]probe.Evidence), in: Input{Now: now, MaxFailureRatio: DefaultMaxFailed}}
	p.registry = registry.New(registry.Options{Guard: registry.DefaultGuard, GuardHold: registry.DefaultGuardHold, ProbeRound: registry.DefaultProbeRound})
	for i, service := range services {
		for n := range byte(3) {
			m := &fleet.Member{
				ID: uuid.UUID{byte(i), 15: n + 1}, Role: fleet.RoleUpstream, Started: now, Version: fleet.FormatVersion, Service: service, Liveness: fleet.Alive, Since: now,
				Endpoint: fleet.Endpoint{
					Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, n + 1}), 80+uint16(i)), Weight: 1, Health: fleet.Healthy,
					Locality: fleet.Locality{Zone: string(rune('a' + n))}, Tags: map[string]string{"version": fmt.Sprint(1 + n/2)},
				},
			}
			p.members = append(p.members, m)
			p.evidence[probe.KeyOf(m)] = probe.Evidence{Verdict: probe.Good, Since: now, Probed: true}
		}
	}
	e := envoySubscribedTo("edge", services...)
	e.Connected = now
	p.in.Envoys = []ledger.Envoy{e}
	p.expectProblem(0, "")
	return p
}

// setVerdict gives endpoints of a service, by the last byte of their address, another verdict.
func (p *pool) setVerdict(service string, verdict probe.Verdict, endpoints ...byte) {
	for _, m := range p.members {
		for _, n := range endpoints {
			if m.Service == service && m.ID[15] == n {
				p.evidence[probe.KeyOf(m)] = probe.Evidence{Verdict: verdict, Since: p.in.Now, Probed: true}
			}
		}
	}
}

// updateMember changes what gossip says of a member.
func (p *pool) updateMember(i int, change func(*fleet.Member)) {
	m := *p.members[i]
	change(&m)
	p.members = slices.Clone(p.members) // the registry keeps the others
	p.members[i] = &m
}

// advance lets time pass, and then takes a Snapshot.
func (p *pool) advance(d time.Duration) {
	p.in.Now = p.in.Now.Add(d)
	p.in.Snapshot, _ = p.registry.Decide(registry.Input{Now: p.in.Now, Settled: true, Members: p.members, Overrides: p.overrides, Evidence: p.evidence, Reports: p.reports})
	p.in.Losses = p.memory.Observe(p.in.Now, p.in.Snapshot)
}

// expectProblem expects the first problem after a while: its kind, a colon, and parts of what it says; "" for none.
func (p *pool) expectProblem(after time.Duration, want string, parts ...string) client.Status {
	p.Helper()
	p.advance(after)
	s := Evaluate(p.in)
	var first client.Finding
	if len(s.Problems) > 0 {
		first = s.Problems[0]
	}
	said := first.Text + " → " + first.Command + ", then " + first.Then + "; if intended, " + first.IfIntended
	if first.Kind != want || first.Because != "" {
		p.Errorf("after %s the first problem is %+v, want %s", p.in.Now.Sub(now), s.Problems, want)
	}
	for _, part := range parts {
		if !strings.Contains(said, part) {
			p.Errorf("%q lacks %q", said, part)
		}
	}
	return s
}

// expectEffects expects the kinds of problems and notes that the first problem causes.
func (p *pool) expectEffects(s client.Status, want ...string) {
	p.Helper()
	var got []string
	cause := keyOf(&s.Problems[0])
	for _, f := range s.Problems[1:] {
		if f.Because == cause {
			got = append(got, f.Kind)
		}
	}
	if strings.Join(got, " ") != strings.Join(want, " ") {
		p.Errorf("%s causes %v, want %v: %+v", cause, got, want, s.Problems)
	}
}

// A server that is alone has nobody to ask.
func TestServerKnowsAfterARestartWhatAServiceHasLost(t *testing.T) {
	p := newPool(t)
	p.setVerdict("web", probe.Dead, 2)
	lost := p.expectProblem(time.Minute, "part", "web: 1 of 3 endpoints went down 0s ago")
	for range 2 {
		p.memory = NewLossTracker(p.in.Losses.ByService)
		p.expectProblem(time.Minute, "part", "web: 1 of 3 endpoints went down", "2 are left")
	}
	p.memory = NewLossTracker(p.in.Losses.ByService)
	p.setVerdict("web", probe.Good, 2) // while the server was away
	p.expectProblem(time.Second, "")
	if len(lost.Problems) != 1 || len(p.in.Losses.ByService) > 0 {
		t.Errorf("%+v, then %+v", lost.Problems, p.in.Losses.ByService)
	}
}

func TestEndpointOfARevokedMachineIsNotALoss(t *testing.T) {
	for revoked, want := range map[bool]string{true: "", false: "part"} {
		p := newPool(t)
		p.memory.IsRevoked = func(*fleet.Member) bool { return revoked }
		p.updateMember(0, func(m *fleet.Member) { m.Liveness, m.Quarantine = fleet.Dead, "it has no valid gossip key" })
		p.expectProblem(time.Second, want)
	}
}

func TestThirdOfAServiceDies(t *testing.T) {
	p := newPool(t)
	p.setVerdict("web", probe.Dead, 2)
	p.expectProblem(time.Second, "part", "web: 1 of 3 endpoints went down 0s ago", "rollcall hosts web")
	p.expectProblem(time.Minute, "part")
	if s := p.expectProblem(lossProblemPeriod, ""); len(s.Notes) == 0 || (s.Notes[0].Kind != "part" && s.Notes[1].Kind != "part") {
		t.Errorf("after ten minutes it is no note: %+v", s.Notes)
	}
	p.setVerdict("web", probe.Good, 2)
	p.expectProblem(time.Second, "")
	p.setVerdict("web", probe.Dead, 1)
	p.expectProblem(time.Second, "part")
	p.setVerdict("web", probe.Good, 1)
	p.expectProblem(time.Second, "")
}

func TestWhatTakesThePlaceOfALostEndpointEndsTheProblem(t *testing.T) {
	p := newPool(t)
	p.setVerdict("web", probe.Dead, 2)
	p.expectProblem(time.Second, "part")
	next := *p.members[4]
	next.ID, next.Endpoint.Addr = uuid.UUID{9}, netip.MustParseAddrPort("10.0.0.9:80")
	p.members = append(p.members, &next)
	p.evidence[probe.KeyOf(&next)] = probe.Evidence{Verdict: probe.Good, Since: p.in.Now, Probed: true}
	p.expectProblem(time.Second, "")
}

func TestDrainNeitherWorsensNorEndsALoss(t *testing.T) {
	var m LossTracker
	see := func(dead, drained int) *observed.Loss {
		web := registrytest.Service("web", "10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80", "10.0.0.4:80")
		for _, e := range web.Endpoints[:dead] {
			e.Served, e.State = false, registry.StateDead
		}
		for _, e := range web.Endpoints[dead : dead+drained] {
			e.Served, e.Override = false, &override.Override{State: override.Drain}
		}
		return m.Observe(now, registrytest.Settled(web)).ByService["web"]
	}
	see(0, 0)
	for _, drained := range []int{0, 1, 0} {
		if l := see(1, drained); l == nil || l.IsMajor || l.PreviousSize != 4-drained {
			t.Fatalf("with %d drained the loss is %+v", drained, l)
		}
	}
}

func TestWhatWasAskedForIsNoProblem(t *testing.T) {
	p := newPool(t)
	drain := override.Override{Service: "web", Endpoint: "10.0.0.1:81", State: override.Drain, Stamp: replica.Stamp{Wall: 1}}
	p.overrides = []override.Override{drain}
	p.updateMember(4, func(m *fleet.Member) { m.Endpoint.Health = fleet.Draining })
	p.expectProblem(time.Second, "")
	p.updateMember(4, func(m *fleet.Member) { m.Liveness = fleet.Left })
	if s := p.expectProblem(time.Second, ""); s.Endpoints.Served != 4 {
		t.Errorf("%d serve", s.Endpoints.Served)
	}
}

func TestServiceDies(t *testing.T) {
	p := newPool(t)
	p.setVerdict("web", probe.Dead, 1, 2, 3)
	p.expectProblem(time.Second, "empty", "web: 0 of 3 endpoints in service", "rollcall hosts web")
	p.setVerdict("web", probe.Good, 1, 2, 3)
	p.expectProblem(time.Second, "")
}

// Who reads a pool by DNS has no Envoy that asks.
func TestServiceDiesThatNoEnvoyAsksFor(t *testing.T) {
	p := newPool(t)
	p.in.Envoys = nil
	p.setVerdict("web", probe.Dead, 1, 2, 3)
	var kinds []string
	for _, n := range p.expectProblem(time.Second, "").Notes {
		kinds = append(kinds, n.Kind+" because "+n.Because)
	}
	if want := []string{"unused because part web", "part because "}; !slices.Equal(kinds, want) {
		t.Errorf("%q, want %q", kinds, want)
	}
}

func TestZoneIsCutOff(t *testing.T) {
	p := newPool(t)
	for _, service := range []string{"cart", "web"} {
		p.setVerdict(service, probe.Silent, 2)
	}
	p.in.Servers = []observed.Server{{Address: "10.0.0.2:7946"}}
	s := p.expectProblem(time.Second, "zone", "zone b, on machine 10.0.0.2: all 2 endpoints have been down", "affected services: cart, web", "rollcall hosts")
	p.expectEffects(s, "part", "part", "silent")
	p.in.Servers = nil
	for _, service := range []string{"cart", "web"} {
		p.setVerdict(service, probe.Good, 2)
	}
	p.expectProblem(time.Second, "")
}

// However many services a zone takes with it, it is one problem, at one server and in the pool.
func TestZoneOfManyServicesIsOneCause(t *testing.T) {
	for _, n := range []int{12, 2 * maxListedPerCause} {
		var services []string
		traffic := make(map[string]loadstats.Traffic)
		for i := range n {
			services = append(services, fmt.Sprintf("s%02d", i))
			traffic[services[i]] = loadstats.Traffic{Requests: loadstats.Requests{Done: 300, Failed: 100}}
		}
		p := poolOf(t, services...)
		p.in.Traffic = traffic
		for _, service := range services {
			p.setVerdict(service, probe.Silent, 2)
		}
		s := p.expectProblem(time.Second, "zone")
		each := min(n, maxListedPerCause+1) // the last one counts the others
		p.expectEffects(s, append(slices.Repeat([]string{"part"}, each), slices.Repeat([]string{"failing"}, each)...)...)
		if len(s.Problems) != 1+2*each {
			t.Errorf("%d services have %d problems", n, len(s.Problems))
		}
		for _, f := range MergeReports([]Report{ReportOf(p.in), ReportOf(p.in)}, nil).Problems[1:] {
			if f.Because != "zone b" {
				t.Errorf("%d services: %+v", n, f)
			}
		}
		for _, service := range services { // requests that fail long afterwards have another cause
			p.setVerdict(service, probe.Dead, 2)
		}
		p.expectProblem(time.Second, "zone")
		p.expectProblem(lossProblemPeriod, "failing")
	}
}

func TestClientsOfAZoneReachNoOtherOne(t *testing.T) {
	p := newPool(t)
	p.expectProblem(time.Minute, "")
	cut := func(i int) loadstats.Verdict {
		return loadstats.Verdict{Addr: p.members[i].Endpoint.Addr, Zone: fleet.Locality{Zone: "b"}, Fails: true, Corroborated: true}
	}
	p.reports = map[string][]loadstats.Verdict{"web": {cut(3)}}
	p.expectProblem(time.Second, "partition")
	p.reports = map[string][]loadstats.Verdict{"web": {cut(3), cut(5)}}
	p.expectEffects(p.expectProblem(time.Second, "zone", "zone b: requests from this zone to 2 endpoints fail"), "partition", "partition")
}

func TestVersionFails(t *testing.T) {
	p := newPool(t)
	p.setVerdict("web", probe.Failing, 1, 2)
	p.expectEffects(p.expectProblem(time.Second, "version", "web: version 1: all 2 endpoints have been down"), "part")
}

func TestPinnedEndpointsAreGoneWhileOthersAreHealthy(t *testing.T) {
	p := newPool(t)
	p.overrides = []override.Override{{
		Service: "web", Mode: override.Pin, Actor: "ann", Reason: "bad deploy", Since: now, Stamp: replica.Stamp{Wall: 1},
		Endpoints: []override.Endpoint{{Endpoint: p.members[3].Endpoint}},
	}}
	p.expectProblem(time.Minute, "")
	p.setVerdict("web", probe.Dead, 1)
	p.expectProblem(3*time.Second, "pin", "every endpoint in the list that ann pinned 1m3s ago (bad deploy) has been down", "2 other endpoints are healthy but get no traffic", "→ rollcall hosts web, then rollcall unpin web")
	p.overrides = nil
	p.expectProblem(time.Second, "")
}

// A release stops the endpoints as it should, and the list keeps them in service.
func TestPinnedEndpointsLeave(t *testing.T) {
	p := newPool(t)
	p.overrides = []override.Override{{
		Service: "web", Mode: override.Pin, Actor: "ann", Since: now, Stamp: replica.Stamp{Wall: 1},
		Endpoints: []override.Endpoint{{Endpoint: p.members[3].Endpoint}, {Endpoint: p.members[4].Endpoint}},
	}}
	leave := func(m *fleet.Member) { m.Liveness, m.Endpoint.Health, m.Since = fleet.Left, fleet.Draining, p.in.Now }
	p.expectProblem(time.Minute, "")
	p.updateMember(3, leave)
	p.expectProblem(time.Second, "pin", "web: 1 endpoint is down but stays in service because of the list that ann pinned", "then rollcall unpin web")
	p.expectProblem(2*lossProblemPeriod, "pin")
	p.updateMember(4, leave)
	p.expectProblem(time.Second, "pin", "web: every endpoint in the list that ann pinned", "1 other endpoint is healthy", "then rollcall unpin web")

	p.members = slices.Delete(slices.Clone(p.members), 3, 5) // gossip forgets them
	p.in.Traffic = map[string]loadstats.Traffic{"web": {Requests: loadstats.Requests{Done: 60, Failed: 60}}}
	p.expectEffects(p.expectProblem(time.Hour, "pin", "web: requests to the endpoints in the list that ann pinned", "then rollcall unpin web"), "failing")
	p.in.Traffic = nil
	p.overrides = nil
	p.expectProblem(time.Second, "")
}

func TestEndpointFailsEachRequest(t *testing.T) {
	p := newPool(t)
	p.expectProblem(time.Minute, "")
	p.reports = map[string][]loadstats.Verdict{"web": {{Addr: p.members[3].Endpoint.Addr, Fails: true, Corroborated: true}}}
	p.in.Traffic = map[string]loadstats.Traffic{"web": {Requests: loadstats.Requests{Done: 300, Failed: 100}}}
	p.expectEffects(p.expectProblem(time.Second, "lying", "web: all requests to 10.0.0.1:81 fail", "rollcall why web 10.0.0.1:81"), "failing")
}

func TestManyRequestsFail(t *testing.T) {
	p := newPool(t)
	for _, tt := range []struct {
		done, failed uint64
		want         string
	}{{49, 49, ""}, {50, 4, ""}, {50, 5, "failing"}, {1000, 99, ""}} {
		p.in.Traffic = map[string]loadstats.Traffic{"web": {Requests: loadstats.Requests{Done: tt.done, Failed: tt.failed}}}
		p.expectProblem(time.Second, tt.want)
	}
	p.in.MaxFailureRatio = -1
	p.in.Traffic = map[string]loadstats.Traffic{"web": {Requests: loadstats.Requests{Done: 100, Failed: 100}}}
	p.expectProblem(time.Second, "")
}

func TestCanaryIsTakenBack(t *testing.T) {
	p := newPool(t)
	by := &split.Split{Tag: "version", Groups: []split.Group{{Value: "2", Share: split.Whole}, {Rest: true}}, Ramp: &split.Ramp{}}
	p.in.Ramps = []override.Ramp{{
		Service: "web", Endpoint: override.SplitKey, Split: by,
		Rollback: &override.Override{Actor: override.SystemActor, Since: now, Reason: "endpoint 10.0.0.3:81 is dead"},
	}}
	p.expectProblem(time.Minute, "ramp", "web: version=2 no longer gets traffic: its ramp was rolled back 1m0s ago because endpoint 10.0.0.3:81 is dead", "rollcall hosts web")
	p.setVerdict("web", probe.Dead, 3)
	p.updateMember(5, func(m *fleet.Member) { m.Liveness = fleet.Dead }) // it is not shown any more
	p.expectProblem(time.Second, "ramp", "then ; if intended, rollcall split web auto")
	p.expectProblem(lossProblemPeriod, "")
	p.in.Ramps[0].Rollback.Since = p.in.Now
	p.expectProblem(time.Second, "ramp")
	p.in.Ramps[0].Rollback.Actor = "ann" // who knows of it
	p.expectProblem(time.Second, "")
}

// Gossip notices a death seconds after the probes, and the endpoint is no longer shown.
func TestLostEndpointIsAsOldAsItsDeath(t *testing.T) {
	p := newPool(t)
	p.setVerdict("web", probe.Dead, 1)
	p.expectProblem(4*time.Second, "part")
	p.updateMember(3, func(m *fleet.Member) { m.Liveness, m.Since = fleet.Dead, p.in.Now })
	s := p.expectProblem(time.Second, "part")
	web, _ := p.in.Snapshot.Find("web")
	if shown := p.in.Losses.Departed(&web, p.in.Now); len(web.Endpoints) != 2 || len(shown) != 1 || shown[0].Addr != p.members[3].Endpoint.Addr {
		t.Errorf("%d are shown, and as lost %+v", len(web.Endpoints), shown)
	}
	if len(s.Notes) != 1 || s.Notes[0].Text != "web: 10.0.0.1:81 has been down for 5s: its ports refuse connections" || s.Notes[0].Because != "part web" {
		t.Errorf("%+v", s.Notes)
	}
}
