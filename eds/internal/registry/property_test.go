package registry

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// The endpoints of random scripts: a to f, and second processes at two addresses.
var randomEndpoints = []string{"a", "b", "c", "d", "e", "f", "a2", "b2"}

// randomScript plays random events, and runs the checks after each Decide.
func randomScript(t *rapid.T, opts Options, verbs []string, checks ...func(*script)) *script {
	s := newScript(t, opts)
	s.checks = checks
	s.decide()
	for _, name := range randomEndpoints[:rapid.IntRange(1, len(randomEndpoints)).Draw(t, "hosts")] {
		s.line([]string{name, "of", rapid.SampledFrom([]string{"s", "s", "s", "other"}).Draw(t, "service")})
	}
	for range rapid.IntRange(1, 40).Draw(t, "events") {
		s.line(randomLine(t, s, verbs))
	}
	return s
}

func randomLine(t *rapid.T, s *script, verbs []string) []string {
	wait := rapid.SampledFrom([]time.Duration{0, 0, 100 * time.Millisecond, time.Second, 3 * time.Second, 10 * time.Second, 31 * time.Second, 15 * time.Minute})
	line := []string{(s.in.Now.Sub(epoch) + wait.Draw(t, "wait")).String()}
	some := rapid.SliceOfNDistinct(rapid.SampledFrom(slices.Sorted(maps.Keys(s.members))), 1, len(s.members), rapid.ID[string])
	switch verb := rapid.SampledFrom(verbs).Draw(t, "verb"); verb {
	case "nothing":
		return line
	case "confirm", "woke", "unpin":
		return append(line, verb)
	case "warmup":
		return append(line, verb, rapid.SampledFrom([]string{"10s", "60s", "off"}).Draw(t, "in"))
	case "split":
		return append(line, verb, rapid.SampledFrom([]string{"0", "5", "60", "100", "ramped", "ramped", "finished", "back", "off"}).Draw(t, "share"))
	case "manual", "probe", "pin":
		return append(line, append([]string{verb}, rapid.SliceOfN(rapid.SampledFrom(randomEndpoints[:6]), 0, 3).Draw(t, verb)...)...)
	case "drain", "exclude", "force", "release":
		by := []string{"process", "at"}
		if verb == "drain" || verb == "release" {
			by = append(by, "everywhere")
		}
		line = append(line, verb)
		if by := rapid.SampledFrom(by).Draw(t, "by"); by != "process" {
			line = append(line, by)
		}
		return append(line, rapid.SliceOfN(rapid.SampledFrom(randomEndpoints), 1, 3).Draw(t, verb)...)
	default:
		return append(append(line, some.Draw(t, "who")...), verb)
	}
}

var (
	factVerbs     = slices.Sorted(slices.Values(append(slices.Collect(maps.Keys(gossipEvents)), slices.Collect(maps.Keys(probeEvents))...)))
	harmlessVerbs = []string{"nothing", "woke", "late", "late", "silent", "silent", "good", "good", "lost", "join", "forgotten", "untried"}
	reportVerbs   = slices.Sorted(maps.Keys(reports))
	everyVerb     = slices.Concat(factVerbs, harmlessVerbs, reportVerbs, []string{"confirm", "manual", "probe", "pin", "unpin", "drain", "exclude", "force", "release"})
)

// allOptions enables every option that affects a decision.
var allOptions = Options{Guard: DefaultGuard, GuardHold: DefaultGuardHold, ProbeRound: DefaultProbeRound, Near: zoneaware.Zone, EjectOutliers: true, ReportWindow: 12 * time.Second}

// eligibleEndpoints returns the first endpoint at each address of svc, unless a pin excludes it.
func (s *script) eligibleEndpoints(svc Service) []*Endpoint {
	var eligible []*Endpoint
	for i, h := range svc.Endpoints {
		if (i == 0 || svc.Endpoints[i-1].Addr != h.Addr) && (svc.Mode != override.Pin || h.Source == Manual || forced(h)) {
			eligible = append(eligible, h)
		}
	}
	return eligible
}

// outranked reports whether h is out of service because of another process, which may not
// be shown: the latest registrar of its address has left, for example.
func (s *script) outranked(h *Endpoint) bool {
	for _, c := range s.registry.index.services {
		for _, cand := range c.ranked {
			if cand.endpoint == h {
				return cand.excluded
			}
		}
	}
	return false
}

func forced(h *Endpoint) bool {
	hasExited := !h.Probe && (h.State == StateDead || h.State == StateLeft)
	return h.Override != nil && h.Override.State == override.Force && !hasExited
}

func TestEndpointKnownToBeUnusableIsServedOnlyIfAnOperatorForcesIt(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		randomScript(t, defaults, everyVerb, func(s *script) {
			for _, svc := range s.snap.Services {
				eligible := s.eligibleEndpoints(*svc)
				for _, h := range svc.Endpoints {
					if h.Served && !slices.ContainsFunc(eligible, func(c *Endpoint) bool { return c.ID == h.ID && c.Addr == h.Addr }) {
						t.Fatalf("%s is served although it is superseded or not pinned\n%s", nameOf(h), s)
					}
					if why := s.reasonNotToServe(h, eligible); h.Served && why != "" && !forced(h) {
						t.Fatalf("%s is served though %s\n%s", nameOf(h), why, s)
					}
				}
			}
		})
	})
}

// reasonNotToServe returns why an endpoint must not be served, or "". The list holds its service's eligible endpoints.
func (s *script) reasonNotToServe(h *Endpoint, eligible []*Endpoint) string {
	if m := s.members[nameOf(h)]; h.Source == Gossip && m != nil {
		e := s.in.Evidence[probe.Key{ID: h.ID, Addr: h.Addr}]
		passesSinceAgentWasLost := m.Registered.Watched && m.Liveness == fleet.Dead && e.Verdict == probe.Good && e.Since.After(m.Since)
		switch {
		case passesSinceAgentWasLost && m.Endpoint.Health != fleet.Draining: // The agent cannot report a recovery.
		case m.Endpoint.Health == fleet.Hanging && m.Liveness != fleet.Left:
			if slices.ContainsFunc(eligible, s.isAnswering) {
				return "it reports a hang while another endpoint answers"
			}
			return ""
		case m.Liveness == fleet.Left, m.Endpoint.Health != fleet.Healthy:
			return "it has left or is not healthy"
		case s.gone[nameOf(h)] && m.Liveness == fleet.Alive:
			return "gossip forgot it while it was alive"
		}
	} else if !h.Probe {
		return ""
	}
	switch v := s.in.Evidence[probe.Key{ID: h.ID, Addr: h.Addr}].Verdict; v {
	case probe.Dead, probe.Failing, probe.Replaced:
		return "it is " + string(v)
	case probe.Hanging:
		if slices.ContainsFunc(eligible, s.isAnswering) {
			return "it hangs while another endpoint answers"
		}
	}
	return ""
}

// isAnswering reports whether an endpoint answers.
func (s *script) isAnswering(h *Endpoint) bool {
	e := s.in.Evidence[probe.Key{ID: h.ID, Addr: h.Addr}]
	return e.Probed && !e.TimedOut && (h.State == StateHealthy || h.State == StateDamped) &&
		(h.Override == nil || (h.Override.State != override.Drain && h.Override.State != override.Exclude))
}

// Neither the guard nor isolation may bring back an endpoint that was removed long ago, unless its process answers.
func TestUnreachableEndpointIsKeptInServiceOnlyIfItWasRecentlyServed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		until := make(map[probe.Key]time.Time) // When each endpoint was last served.
		before := &Snapshot{}
		randomScript(t, defaults, slices.Concat(factVerbs, harmlessVerbs), func(s *script) {
			for _, svc := range before.Services {
				for _, h := range svc.Endpoints {
					key := probe.Key{ID: h.ID, Addr: h.Addr}
					if _, was := before.findEndpoint(svc.Name, key); was {
						until[key] = s.in.Now
					}
				}
			}
			for _, svc := range s.snap.Services {
				for _, h := range svc.Endpoints {
					last, ok := until[probe.Key{ID: h.ID, Addr: h.Addr}]
					if h.Held && h.State != StateContradicted && (!ok || s.in.Now.Sub(last) >= guardWindow) {
						t.Fatalf("%s is held, and was in service until %v\n%s", nameOf(h), last.Sub(epoch), s)
					}
				}
			}
			before = s.snap
		})
	})
}

// With the guard enabled, at most half of a service is removed within 30 seconds for not answering.
func TestTimeoutsNeverRemoveMostOfAServiceAtOnce(t *testing.T) {
	endless := defaults
	endless.GuardHold = 1000 * time.Hour
	rapid.Check(t, func(t *rapid.T) {
		removedAt := make(map[probe.Key]time.Time)
		before := &Snapshot{}
		randomScript(t, endless, slices.Concat(factVerbs, harmlessVerbs), func(s *script) {
			previous := removedAt
			removedAt = make(map[probe.Key]time.Time) // Only the endpoints that still do not answer are carried over.
			for _, svc := range s.snap.Services {
				serving, gone, leaves := 0, 0, false
				for _, h := range slices.DeleteFunc(s.eligibleEndpoints(*svc), s.outranked) {
					key := probe.Key{ID: h.ID, Addr: h.Addr}
					was, _ := before.findEndpoint(svc.Name, key)
					switch h.State {
					case StateHealthy, StateDamped, StateContradicted:
						serving++
					case StateSilent, StateRefusing:
						removedAt[key] = previous[key]
						if !h.Held && was.Served {
							removedAt[key], leaves = s.in.Now, true
						}
						if !h.Held && s.in.Now.Sub(removedAt[key]) < guardWindow {
							gone++
						}
					}
				}
				if total := serving + gone; leaves && total >= minGuardEndpoints && gone*2 > total {
					t.Fatalf("%d of %d endpoints were removed, want at most half\n%s", gone, total, s)
				}
			}
			before = s.snap
		})
	})
}

// Damping holds back no more than half of the endpoints that could serve, and never all.
func TestFlapDampingDelaysAtMostHalfOfTheUsableEndpoints(t *testing.T) {
	verbs := []string{"dead", "good", "good", "dead", "failing", "nothing", "contradicted", "silent", "join", "draining", "drain", "release", "force"}
	rapid.Check(t, func(t *rapid.T) {
		randomScript(t, defaults, verbs, func(s *script) {
			for _, svc := range s.snap.Services {
				usable, waiting := 0, 0
				for _, h := range s.eligibleEndpoints(*svc) {
					switch {
					case h.State == StateDamped && !h.Served:
						usable, waiting = usable+1, waiting+1
					case h.Served && (h.State == StateHealthy || h.State == StateContradicted):
						usable++
					}
				}
				if waiting > 0 && (waiting*2 > usable || waiting == usable) {
					t.Fatalf("%d of %d endpoints are damped, want at most half\n%s", waiting, usable, s)
				}
			}
		})
	})
}

// Two more registries get the same input: one in shuffled order, and one with additional calls of Decide.
func TestSnapshotDoesNotDependOnInputOrderOrRecomputationFrequency(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		shuffled, eager := New(allOptions), New(allOptions)
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		var last Input
		randomScript(t, allOptions, slices.DeleteFunc(slices.Clone(everyVerb), func(v string) bool { return v == "confirm" }), func(s *script) {
			for now := last.Now.Add(700 * time.Millisecond); !last.Now.IsZero() && now.Before(s.in.Now) && now.Before(last.Now.Add(time.Minute)); now = now.Add(700 * time.Millisecond) {
				in := last
				in.Now = now
				eager.Decide(in)
			}
			last = s.in
			last.Evidence = maps.Clone(s.in.Evidence)
			mixed := s.in
			mixed.Members, mixed.Overrides = slices.Clone(s.in.Members), slices.Clone(s.in.Overrides)
			random.Shuffle(len(mixed.Members), func(i, j int) { mixed.Members[i], mixed.Members[j] = mixed.Members[j], mixed.Members[i] })
			for i, o := range mixed.Overrides {
				mixed.Overrides[i].Endpoints = slices.Clone(o.Endpoints)
				slices.Reverse(mixed.Overrides[i].Endpoints)
			}
			for name, r := range map[string]*Registry{"in another order": shuffled, "more often": eager} {
				in := mixed
				if r == eager {
					in = s.in
				}
				if snap, due := r.Decide(in); !reflect.DeepEqual(snap, s.snap) || !due.Equal(s.due) {
					t.Fatalf("given the input %s, the registry decided\n%s\nwant\n%s", name, &script{snap: snap, due: due, in: s.in}, s)
				}
			}
		})
	})
}

// Decide must also stop asking to be called again once the input no longer changes.
func TestRegistryDropsAllStateAfterMembersAndOverridesAreGone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := randomScript(t, allOptions, everyVerb)
		s.in.Reports = nil
		s.decide()
		for n := 0; !s.due.IsZero(); n++ {
			if n == 30 {
				t.Fatalf("Decide still asks to be called again, in %v\n%s", s.due.Sub(s.in.Now), s)
			}
			s.advance(s.due)
		}
		clear(s.gone)
		s.line([]string{"all", "left"})
		clear(s.members)
		clear(s.in.Evidence)
		s.mode = ""
		clear(s.overrides)
		s.decide()
		s.in.Now = s.in.Now.Add(route.ReservedFor)
		s.decide()
		if len(s.registry.states) != 0 || len(s.snap.Services) != 0 || !s.due.IsZero() {
			t.Fatalf("the states are %v and the next call is due at %v, want neither\n%s", s.registry.states, s.due, s)
		}
	})
}
