package registry

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
)

func believing(o *Options) { o.EjectOutliers = true }

func TestLyingEndpointIsShownAndStaysInService(t *testing.T) {
	play(t, `
		abc join and abc good
		1s a fail
		want a lying
		want served abc
		2s a idle
		want a lying
		32s
		want a healthy
		want quiet
		33s a suspicious
		want a lying
		34s a work
		want a healthy
		35s a fail and a failing
		want a unhealthy
		want served bc`)
}

func TestEndpointIsHealthySinceItsRequestsSucceed(t *testing.T) {
	s := play(t, `
		ab join and ab good
		1s a fail
		4m a work
		5m b draining`)
	if a := s.snap.Services[0].Endpoints[0]; a.State != StateHealthy || !a.Since.Equal(epoch.Add(4*time.Minute)) {
		t.Errorf("it is %s since %s, after 4m", a.State, a.Since.Sub(epoch))
	}
}

func TestLyingEndpointIsTakenOutWhereClientsAreBelieved(t *testing.T) {
	play(t, `
		a-d join and a-d good
		1s a fail
		want served bcd
		want a lying until 31s
		2s a idle
		31s
		want served abcd
		want weight a 1
		want weight b 10
		32s a fail
		want a lying until 92s    # twice as long
		33s a idle
		92s
		want a lying
		93s a work                # it is well again
		want served abcd
		want a healthy
		want weight a 1
		want weight b 1
		94s a fail                # but not for long
		want a lying until 214s
		95s a idle
		214s
		244s                      # a trial without requests
		want a healthy
		want weight b 1
		30m
		want quiet
		30m a fail
		want a lying until 1830s`, believing)
}

// A process dies, and its requests fail. Another one starts at its address.
func TestEndpointIsNotOutForRequestsThatItsPredecessorFailed(t *testing.T) {
	reach := func(o *Options) { o.EjectOutliers, o.ReportWindow = true, 12*time.Second }
	play(t, `
		a-d join and a-d good
		20s a dead
		21s a fail
		22s a good
		want served a-d
		want a healthy
		24s a idle
		40s a fail
		want served bcd
		41s a idle
		70s a fail                # of the same process
		want served bcd`, reach)
	play(t, `
		a-d join and a-d good
		1s a fail                 # from the start on
		want served a-d
		12s
		want served bcd`, reach)
}

func TestOneMachineCannotTakeAnEndpointOut(t *testing.T) {
	play(t, `
		a-d join and a-d good
		1s a suspicious
		10m
		want served a-d
		want a lying`, believing)
}

func TestClientsCannotTakeOutMostOfAService(t *testing.T) {
	play(t, `
		a-d join and a-d good
		1s a fail and b fail
		want served cd
		2s c fail                 # it is rather what they share
		want served a-d
		want weight a 1
		3s a idle and b idle
		want served a-d
		4s c work                 # a and b are still in doubt
		5s a fail and b fail
		want served cd
		6s c dead
		want served abd
		7s d dead
		want served ab`, believing)
	s := play(t, "a join and a good\n1s a fail\nwant served a\nwant a lying", believing)
	if got := s.snap.Services[0].Endpoints[0].describeState(); !strings.HasSuffix(got, "kept in service, because too many endpoints of its service are failing") {
		t.Errorf("it is said that %s", got)
	}
}

func TestOperatorsComeBeforeClients(t *testing.T) {
	play(t, `
		a-d join and a-d good
		force a
		1s a fail
		want served a-d
		want a lying
		2s release a
		want served b-d
		3s pin ab
		want served ab
		want a lying`, believing)
}

func TestEndpointThatAZoneDoesNotReachIsItsLastOne(t *testing.T) {
	near := func(o *Options) { o.Near = zoneaware.Zone }
	play(t, `
		abc join and abc good
		1s a cut
		want cut a
		want served abc
		want a healthy
		2s a idle
		31s
		want cut none
		32s a cut
		want cut a
		92s a work
		want cut none`, near)
	play(t, "abc join and abc good\n1s a cut\nwant cut none", believing)
}

// Whatever clients say, at least half of the endpoints that could serve do, and one at least.
func TestOutlierEjectionKeepsHalfOfTheUsableEndpoints(t *testing.T) {
	verbs := slices.Concat(reportVerbs, reportVerbs, []string{"fail", "fail", "dead", "good", "good", "failing", "nothing", "silent", "join", "drain", "release", "force"})
	rapid.Check(t, func(t *rapid.T) {
		opts := defaults
		opts.EjectOutliers = true
		randomScript(t, opts, verbs, func(s *script) {
			for _, svc := range s.snap.Services {
				able, out, lying := 0, 0, 0
				for _, h := range s.claims(svc) {
					drained := h.Override != nil && h.Override.State != "force"
					switch {
					case drained || (h.Held && h.State != StateContradicted):
					case h.State == StateLying && !h.Served:
						able, out, lying = able+1, out+1, lying+1
					case h.State == StateDamped && !h.Served:
						able, out = able+1, out+1
					case h.Served:
						able++
					}
				}
				if lying > 0 && (out*2 > able || out == able) {
					t.Fatalf("%d of %d endpoints are out, %d of them since clients say so\n%s", out, able, lying, s)
				}
			}
		})
	})
}

func TestTimeOutOfServiceDoublesUpToABound(t *testing.T) {
	want := []time.Duration{0, 30 * time.Second, time.Minute, 2 * time.Minute, 4 * time.Minute, 8 * time.Minute, 16 * time.Minute, 16 * time.Minute}
	for times, want := range want {
		if got := (outlierState{ejections: times}).ejectionTime(); got != want {
			t.Errorf("after %d times it is out for %s, want %s", times, got, want)
		}
	}
}
