package registry

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// b is always served, so that neither the guard nor isolation is triggered.
func TestEndpointRegisteredByTwoSidecarsIsServedWhileEitherReportsHealthy(t *testing.T) {
	for name, lines := range map[string]string{
		"the newer registrar drains and leaves": `
			2s a2 draining
			want served a b
			3s a2 left
			want served a b`,
		"the older registrar drains and leaves": `
			2s a draining
			want served a2 b
			3s a left
			want served a2 b`,
		"the newer registrar is killed": `
			4s a2 lost
			want served a b`,
		"gossip loses the older registrar, which still answers, and the newer one leaves": `
			2s a lost
			3s a2 draining
			4s a2 left
			want served a b`,
		"both drain": `
			2s a a2 draining
			want served b`,
		"both are unhealthy": `
			2s a a2 unhealthy
			want served b
			3s a healthy
			want served a b`,
		"the newer registrar's health flaps, which causes no damping": `
			2s a2 unhealthy
			want served a b
			3s a2 healthy
			want served a2 b
			4s a2 unhealthy
			want served a b
			5s a2 healthy
			want served a2 b
			6s a2 unhealthy
			want served a b
			7s a2 healthy
			want served a2 b`,
	} {
		t.Run(name, func(t *testing.T) {
			play(t, "b join\nb good\na behalf\na good\n1s a2 behalf\na2 good\nwant served a2 b\n"+lines)
		})
	}
}

// a was lost before this server started, and has not been probed yet.
func TestSidecarRegistrationTakesPrecedenceOverALostMemberThatWasNeverProbed(t *testing.T) {
	play(t, `
		b join
		b good
		a lost
		a2 behalf
		a2 alone
		want served a2 b
		2s a2 lost
		want served a2 b`)
}

func TestSelfRegistrationTakesPrecedenceOverSidecarRegistrationAtTheSameAddress(t *testing.T) {
	for name, lines := range map[string]string{
		"it drains": `
			2s a draining
			want served b`,
		"it is unhealthy": `
			2s a unhealthy
			want served b
			3s a healthy
			want served a b`,
		"its registrar drains": `
			2s a2 draining
			want served a b
			3s a2 left
			want served a b`,
		"it has left, and its registrar still answers for the address": `
			2s a draining
			3s a left
			want served a2 b`,
	} {
		t.Run(name, func(t *testing.T) {
			play(t, "b join\nb good\na join\na good\n1s a2 behalf\na2 good\nwant served a b\n"+lines)
		})
	}
}

// If live processes have registered themselves at an address, the newest of them decides. Otherwise one healthy
// registrar is enough.
func TestNewestSelfRegisteredProcessDecidesTheHealthOfASharedAddress(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var members []*fleet.Member
		n := rapid.IntRange(1, 6).Draw(t, "members")
		ages := rapid.Permutation([]int{0, 1, 2, 3, 4, 5}).Draw(t, "ages")
		for i := range n {
			members = append(members, upstream(1, func(m *fleet.Member) {
				m.ID, m.Started = uuid.UUID{15: byte(i + 1)}, epoch.Add(time.Duration(ages[i])*time.Second)
				m.Probe.OnBehalf = rapid.Bool().Draw(t, "on behalf")
				m.Endpoint.Health = rapid.SampledFrom([]fleet.Health{fleet.Healthy, fleet.Unhealthy, fleet.Draining}).Draw(t, "health")
				m.Liveness = rapid.SampledFrom([]fleet.Liveness{fleet.Alive, fleet.Alive, fleet.Dead, fleet.Left}).Draw(t, "liveness")
			}))
		}
		live := slices.DeleteFunc(slices.Clone(members), func(m *fleet.Member) bool { return m.Liveness != fleet.Alive })
		own := slices.DeleteFunc(slices.Clone(live), func(m *fleet.Member) bool { return m.Probe.OnBehalf })
		want := slices.ContainsFunc(live, func(m *fleet.Member) bool { return m.Endpoint.Health == fleet.Healthy })
		if len(own) > 0 {
			newest := slices.MaxFunc(own, func(a, b *fleet.Member) int { return a.Started.Compare(b.Started) })
			want = newest.Endpoint.Health == fleet.Healthy
		}
		svc, _ := decide(Input{Members: members}).Find("myservice")
		if got := len(svc.Served()) == 1; got != want {
			var claims []string
			for _, m := range members {
				claims = append(claims, strings.Join([]string{string(m.Liveness), string(m.Endpoint.Health)}, " "))
			}
			t.Errorf("served is %t, want %t, with the members %q", got, want, claims)
		}
	})
}

// b and c serve all the time. a has one registrar, which is killed.
func TestApplicationOfAKilledSidecarIsServedUntilAProbeFails(t *testing.T) {
	for name, lines := range map[string]string{
		"it stays for as long as it answers": `
			5m a answer
			want served a b c
			1h a forgotten
			want served a b c
			2h a dead
			want served b c`,
		"it dies, and something answers at its address": `
			5m a dead
			want served b c
			6m a answer
			want served b c`,
		"it is unhealthy, and something answers at its address": `
			5m a failing
			want served b c
			6m a answer
			want served b c`,
		"it is registered again": `
			3s a2 behalf
			3s a2 answer
			want served a2 b c`,
	} {
		t.Run(name, func(t *testing.T) {
			play(t, "b c join\nb c good\na behalf\na answer\n2s a lost\nwant served a b c\n"+lines)
		})
	}
}

// b and c are always served. The registrar a was killed, and its successor a2 has newer information about the
// application.
func TestApplicationIsRemovedWhenTheLastSidecarToRegisterItLeaves(t *testing.T) {
	for name, lines := range map[string]string{
		"the latest registrar leaves": `
			4s a2 draining
			want served b c
			5s a2 left
			want served b c
			10m a answer
			want served b c`,
		"the latest registrar is killed too, and the application answers": `
			4s a2 lost
			want served a2 b c`,
	} {
		t.Run(name, func(t *testing.T) {
			play(t, "b c join\nb c good\na behalf\na answer\n2s a lost\nwant served a b c\n3s a2 behalf\n3s a2 answer\nwant served a2 b c\n"+lines)
		})
	}
}

// b and c are always served. a runs under a wrapper, which dies. An open port does not identify its process, so it is
// trusted only if the application has stayed in service.
func TestApplicationWithAnOpenPortStaysInServiceAfterItsWrapperProcessDies(t *testing.T) {
	for name, lines := range map[string]string{
		"the port accepts at once": `
			2s a alone
			4s a lost
			want served a b c
			30m a alone
			want served a b c
			1h a forgotten
			want served a b c
			2h a dead
			want served b c`,
		"the machine is gone, and another application gets its address": `
			2s a silent
			4s a lost
			want served b c
			30m a alone
			want served b c`,
		"the network is broken until gossip finds the wrapper again": `
			2s a silent
			4s a lost
			want served b c
			5s a good
			want served a b c`,
	} {
		t.Run(name, func(t *testing.T) {
			play(t, "b c join\nb c good\na behalf\na good\nwant served a b c\n"+lines)
		})
	}
}

// This server's passing probe may be outdated, or may have reached the next application on that port.
func TestRegisteredEndpointIsRemovedIfItRefusedAConnectionFromAnotherServer(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*fleet.Member)
		served bool
	}{
		{"renewed", func(*fleet.Member) {}, true},
		{"overdue", func(m *fleet.Member) { m.Liveness = fleet.Dead }, true},
		{"refused", func(m *fleet.Member) { m.Liveness, m.Registered.Refused = fleet.Dead, true }, false},
	} {
		m := upstream(1, func(m *fleet.Member) {
			m.Probe, m.Registered.By = fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true}, "alice"
		}, tt.change)
		snap := decide(Input{Members: []*fleet.Member{m}, Settled: true, Evidence: map[probe.Key]probe.Evidence{
			probe.KeyOf(m): {Verdict: probe.Good, Probed: true, Since: epoch.Add(time.Minute)},
		}})
		if svc, _ := snap.Find("myservice"); (len(svc.Served()) == 1) != tt.served {
			t.Errorf("%s: %d endpoints are served, want the endpoint to be served: %t", tt.name, len(svc.Served()), tt.served)
		}
	}
}
