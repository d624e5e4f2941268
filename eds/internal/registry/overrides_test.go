package registry

import (
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// An override for one endpoint also takes precedence over the endpoints that an operator lists for the service.
func TestDrainingOrForcingAnEndpointTakesPrecedenceOverItsHealth(t *testing.T) {
	for name, lines := range map[string]string{
		"drain removes an endpoint until it is released": `
			a b join
			drain a
			want served b
			want a healthy
			release a
			want served a b`,
		"exclude removes an endpoint, which stays listed": `
			a b join
			exclude a
			want served b
			want a healthy`,
		"force serves unhealthy and draining endpoints": `
			a b join
			a unhealthy
			b draining
			want served none
			force a b
			want served a b
			want a unhealthy
			release a b
			want served none`,
		"force serves an endpoint that does not answer": `
			a b join
			all good
			a failing
			want served b
			force a
			want served a b
			1s a lost and a silent
			1h a forgotten
			want served a b
			release a
			want served b`,
		"force has no effect once the process has died or left": `
			a b c join
			all good
			force at a b
			1s a dead and b left
			want served c`,
		"force by address applies to the next process that registers there": `
			a b join
			all good
			force at a
			1s a left
			want served b
			2s a2 join and a2 unhealthy
			want served a2 b`,
		"force serves an endpoint whose successor gossip lost before any probe reached it": `
			a a2 join
			a good
			force a
			1s a a2 lost
			want served a`,
		"force serves a damped endpoint at once": `
			a b join
			all good
			1s a dead
			2s a good
			3s a dead
			4s a good
			want a damped until 5s
			force a
			want served a b
			4.5s release a
			want served b
			want a damped until 5s
			5s
			want served a b`,
		"a forced failing endpoint is not held, and is removed on release": `
			a b join
			all good
			a failing
			force a
			want held none
			10s release a
			want served b
			want quiet`,
		"a failure while forced counts as one removal for damping": `
			a b join
			all good
			force a
			1s a failing
			2s b answer
			3s b answer
			4s release a
			want served b
			5s a good
			want served a b`,
		"exclude over an active guard": fleetOfTen + `
			1s a-f late
			2s a-f silent
			want held a-f
			exclude a
			want held b-f
			want served b-j`,
		"exclude in isolation": `
			a b join
			all good
			1s a b late
			2s a b silent
			want isolated on
			exclude a
			want served b`,
		"exclude over merge": `
			b join
			manual a
			exclude at a
			want served b`,
		"exclude over pin": `
			b join
			pin a c
			exclude at a
			want served c`,
		"force over pin": `
			b c join
			pin a
			force b
			want served a b`,
		"force over an empty pin": `
			b c join
			pin none
			force b
			want served b
			drain at b
			want served none`,
		"force over a manual endpoint that is dead": `
			probe a b
			a b good
			a dead
			want served b
			force at a
			want served a b`,
		"an override for a process applies to its address in a manual list": `
			a b join
			pin a b
			exclude a
			want served b
			release a
			want served a b`,
		"a process's later override replaces the force of its pinned address": `
			a b join
			pin a b
			force at a
			1s exclude a
			want served b`,
		"one drain ends as another begins": `
			a b join
			drain b
			1s release b and drain a
			want served b`,
		"a forced endpoint that fails is damped if a split removes it": `
			a b join
			b newer
			all good
			1s a dead
			2s a good and force a
			3s a dead
			4s split 100
			5s release a and split off
			6s a good
			want a damped until 7s`,
		"a forced process that fails leaves its address damped for its successor": `
			a b join
			all good
			1s a dead
			2s a good and force a
			3s a dead
			4s a2 join
			want a2 damped until 5s`,
		"manual lists apply if there is no endpoint override": `
			a b join
			manual c
			want served a b c
			pin c
			want served c
			unpin
			want served a b`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

func TestNewProcessInheritsOverridesByAddressButNotByProcessID(t *testing.T) {
	for name, lines := range map[string]string{
		"a process's override does not apply to its successor": `
			a b join
			exclude a
			want served b
			1s a2 join
			want served a2 b`,
		"an address's override applies to every process at that address": `
			a b join
			exclude at a
			want served b
			1s a2 join
			want served b`,
		"an unused address's override applies once a process joins there": `
			b join
			exclude at a
			want served b
			want a unknown
			1s a join
			want served b`,
		"forcing an address serves a process that joins later": `
			b join
			force at a
			a join
			a unhealthy
			want served a b`,
		"the later of two overrides wins": `
			a b join
			exclude at a
			1s force a
			want served a b
			2s drain at a
			want served b
			3s release at a
			want served a b`,
		"a process that has lost its address to another is not forced": `
			a b join
			force a
			1s a2 join
			1s a2 unhealthy
			want served b`,
		"excluding a superseded process does not exclude its address": `
			a b join
			exclude a
			1s a2 join
			want served a2 b`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

func TestFleetWideDrainAppliesToEndpointsOfEveryService(t *testing.T) {
	for name, lines := range map[string]string{
		"covers endpoints that join later": `
			a join
			b of t
			drain everywhere a-c
			want served none
			1s c of u
			d join
			want served d
			release everywhere a b
			want served a b d`,
		"an endpoint's own override takes precedence": `
			a b join
			drain everywhere a b
			force a
			want served a
			release a
			want served none`,
		"covers manual endpoints too": `
			a join
			manual b
			drain everywhere a b
			want served none
			pin a b
			want served none
			release everywhere a
			want served a`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

func TestZoneDrainAppliesToAnEndpointThatAnOperatorMovedIntoTheZone(t *testing.T) {
	m := upstream(1, func(m *fleet.Member) { m.Endpoint.Locality = fleet.Locality{Region: "eu", Zone: "a"} })
	drain := stamped(1, override.Override{Key: override.Selection{override.InZone: "b"}.Key(), State: override.Drain})
	own := stamped(2, override.Override{Service: m.Service, Endpoint: m.ID.String(), Weight: 7, Tags: map[string]string{"az": "b"}})
	svc, _ := decide(Input{Members: []*fleet.Member{m}, Overrides: []override.Override{drain}}).Find(m.Service)
	if !svc.Endpoints[0].Served || svc.Endpoints[0].Override != nil {
		t.Errorf("an endpoint of another zone is drained: %+v", svc.Endpoints[0])
	}
	svc, _ = decide(Input{Members: []*fleet.Member{m}, Overrides: []override.Override{drain, own}}).Find(m.Service)
	if h := svc.Endpoints[0]; h.Served || h.Override.Key != drain.Key || h.Weight != 7 {
		t.Errorf("an endpoint that an operator has moved to the zone is %+v", h)
	}
}

func TestLatestOfSeveralFleetWideOverridesDecides(t *testing.T) {
	m := upstream(1, func(m *fleet.Member) { m.Endpoint.Locality.Zone = "a" })
	for latest := range 2 {
		overrides := []override.Override{
			stamped(1, override.Override{Key: override.Selection{override.InZone: "a"}.Key(), State: override.Drain}),
			stamped(1, override.Override{Key: override.Selection{override.AtAddress: "127.0.0.1"}.Key(), State: override.Drain}),
		}
		slices.SortFunc(overrides, func(a, b override.Override) int { return a.Compare(b.Key) })
		overrides[latest].Stamp.Wall++
		if got := decideOnce(Input{Members: []*fleet.Member{m}, Overrides: overrides}).Endpoints[0].Override; got.Key != overrides[latest].Key {
			t.Errorf("%s decides, want %s", got.Key, overrides[latest].Key)
		}
	}
}

func TestOverrideAppliesOnlyToItsOwnService(t *testing.T) {
	web, shop := upstream(1), upstream(2, func(m *fleet.Member) { m.Service = "shop" })
	drain := overrideFor(shop.ID.String(), override.Drain)
	drain.Service = shop.Service
	snap := decide(Input{Members: []*fleet.Member{web, shop}, Overrides: []override.Override{overrideFor(web.ID.String(), override.Force), drain}})
	if !snap.Serves(web) || snap.Serves(shop) {
		t.Errorf("%v are served, want only the endpoint that is not drained", snap.InService())
	}
}

// Stamps only order the versions of one override, so two overrides can have the same stamp.
func TestDrainMovesToAnotherEndpointUnderTheSameStamp(t *testing.T) {
	r, members := New(defaults), []*fleet.Member{upstream(1), upstream(2)}
	for _, drained := range members {
		snap, _ := r.Decide(Input{Now: epoch, Members: members, Overrides: []override.Override{overrideFor(drained.ID.String(), override.Drain)}})
		if served := snap.InService(); len(served) != 1 || served[drained.ID] {
			t.Errorf("%v are served while %s is drained", served, drained.ID)
		}
	}
}

func TestWeightAppliesToAPinnedAddressButForcesNothingIntoService(t *testing.T) {
	m := upstream(1, func(m *fleet.Member) { m.Endpoint.Health = fleet.Unhealthy })
	weight := overrideFor(m.ID.String(), "")
	weight.Weight = 7
	in := Input{Members: []*fleet.Member{m}, Overrides: []override.Override{weight}}
	if len(decideOnce(in).Served()) > 0 {
		t.Error("an unhealthy endpoint is served because it has a weight")
	}
	in.Overrides = []override.Override{manual(override.Pin, 8081), weight}
	if served := decideOnce(in).Served(); len(served) != 1 || served[0].Weight != 7 {
		t.Errorf("the pin serves %+v, want the weight 7", served)
	}
}

func TestOverrideReplacesOnlyTheWeightAndTagsThatItSets(t *testing.T) {
	own := fleet.Endpoint{
		Weight: 10, Canary: true, Locality: fleet.Locality{Region: "r", Zone: "z"},
		Tags: map[string]string{"version": "v1", "stage": "prod"},
	}
	for name, tt := range map[string]struct {
		by   override.Override
		want fleet.Endpoint
	}{
		"nothing": {override.Override{}, own},
		"weight":  {override.Override{Weight: 5}, fleet.Endpoint{Weight: 5, Canary: true, Locality: own.Locality, Tags: own.Tags}},
		"az":      {override.Override{Tags: map[string]string{"az": "y"}}, fleet.Endpoint{Weight: 10, Canary: true, Locality: fleet.Locality{Region: "r", Zone: "y"}, Tags: own.Tags}},
		"region and canary": {
			override.Override{Tags: map[string]string{"region": "q", "canary": "false"}},
			fleet.Endpoint{Weight: 10, Locality: fleet.Locality{Region: "q", Zone: "z"}, Tags: own.Tags},
		},
		"custom tags": {
			override.Override{Tags: map[string]string{"version": "v2", "new": "x"}},
			fleet.Endpoint{Weight: 10, Canary: true, Locality: own.Locality, Tags: map[string]string{"version": "v2", "stage": "prod", "new": "x"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := upstream(1, func(m *fleet.Member) {
				addr := m.Endpoint.Addr
				m.Endpoint, m.Endpoint.Addr, m.Endpoint.Health = own, addr, fleet.Healthy
			})
			tt.by.Key = override.Key{Service: m.Service, Endpoint: m.ID.String()}
			tt.want.Addr, tt.want.Health = m.Endpoint.Addr, fleet.Healthy
			svc, _ := decide(Input{Members: []*fleet.Member{m}, Overrides: []override.Override{tt.by}}).Find(m.Service)
			if len(svc.Endpoints) != 1 || !svc.Endpoints[0].Served || !svc.Endpoints[0].Equal(&tt.want) {
				t.Errorf("served %+v\nwant   %+v", svc.Endpoints, tt.want)
			}
			if by := svc.Endpoints[0].Override; by == nil || by.Key != tt.by.Key {
				t.Errorf("the endpoint's override is %+v, want the override that was set", by)
			}
		})
	}
}

func TestOperatorTagsDisplaceSelfDeclaredTagsWhenAnEndpointHasTooMany(t *testing.T) {
	own, decided := make(map[string]string), make(map[string]string)
	for i := range fleet.MaxTags {
		own["own"+string(rune('a'+i))], decided["decided"+string(rune('a'+i))] = "x", "y"
	}
	e := withTags(fleet.Endpoint{Tags: own}, decided)
	if !maps.Equal(e.Tags, decided) {
		t.Errorf("the tags are %v, want only the override's", e.Tags)
	}
}

func TestDrainIsReportedAsTheDecidingOverrideDespiteALaterWeightOverride(t *testing.T) {
	at := func(wall int64, o override.Override) *override.Override {
		o.Stamp.Wall = wall
		return &o
	}
	drain, weigh := at(1, override.Override{State: override.Drain, Weight: 7}), at(2, override.Override{Weight: 9})
	for name, r := range map[string]*mergedOverride{"address first": overrideSources{addr: drain, id: weigh}.merge(), "process first": overrideSources{addr: weigh, id: drain}.merge()} {
		if r.decidedBy != drain || r.state != override.Drain || r.weight != 9 {
			t.Errorf("%s: got %+v, want the drain with weight 9", name, r)
		}
	}
}

func TestOperatorOverridesDecideWhetherAnEndpointIsServedAfterAnyEventSequence(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		randomScript(t, defaults, everyVerb, func(s *script) {
			for _, svc := range s.snap.Services {
				for i, h := range svc.Endpoints {
					second := i > 0 && svc.Endpoints[i-1].Addr == h.Addr
					switch {
					case h.Override == nil:
					case h.Served && h.Override.State != override.Force && h.Override.State != "":
						t.Fatalf("%s is served despite its override\n%s", nameOf(h), s)
					case !h.Served && forced(h) && !second:
						t.Fatalf("%s is forced but not served\n%s", nameOf(h), s)
					}
				}
			}
		})
	})
}

// BenchmarkDecideWithOverrides measures one change among 10,000 members that each have an override.
func BenchmarkDecideWithOverrides(b *testing.B) {
	in := manyMembers(10_000, func(int) string { return "myservice" })
	for i := range in.Members {
		o := override.Override{Service: "myservice", Endpoint: in.Members[i].ID.String(), Stamp: replica.Stamp{Wall: int64(i + 1)}, Weight: uint32(i%100 + 1)}
		if i%2 == 0 {
			o.Key.Endpoint, o.Tags = in.Members[i].Endpoint.Addr.String(), map[string]string{"az": "z", "stage": "prod"}
		}
		in.Overrides = append(in.Overrides, o)
	}
	slices.SortFunc(in.Overrides, func(x, y override.Override) int { return x.Compare(y.Key) })
	one := func(in *Input, i int) {
		in.Overrides = slices.Clone(in.Overrides)
		o := &in.Overrides[i*7919%len(in.Overrides)]
		o.Stamp.Wall += 1 << 20
		o.Weight = o.Weight%100 + 1
	}
	for name, change := range map[string]func(*Input, int){"one member changes": changeOneWeight, "one override changes": one} {
		b.Run(name, func(b *testing.B) {
			r, in := New(defaults), in
			r.Decide(in)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				b.StopTimer()
				in.Now = in.Now.Add(time.Millisecond)
				change(&in, i)
				b.StartTimer()
				r.Decide(in)
			}
		})
	}
}

func TestRestoredOverrideKeepsItsPlaceAmongTheOthers(t *testing.T) {
	everywhere := override.Selection{}
	restored := &override.Override{State: override.Force, Stamp: replica.Stamp{Wall: 3}, Basis: &replica.Stamp{Wall: 1}}
	later := &override.Override{State: override.Exclude, Stamp: replica.Stamp{Wall: 2}}
	if merged := (overrideSources{addr: restored, container: later}).merge(); merged.state != override.Exclude {
		t.Errorf("the state is %s, want the later exclusion", merged.state)
	}
	if got := latestMatching([]selection{{restored, everywhere}, {later, everywhere}}, Endpoint{}); got != later {
		t.Errorf("the selection %+v applies, want the later one", got)
	}
}
