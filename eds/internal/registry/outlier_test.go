package registry

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
)

func withEjection(o *Options) { o.EjectOutliers = true }

func TestOutlierIsReportedButStaysInServiceByDefault(t *testing.T) {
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

func TestHealthTimestampOfARecoveredOutlierIsTheTimeOfItsFirstSuccess(t *testing.T) {
	s := play(t, `
		ab join and ab good
		1s a fail
		4m a work
		5m b draining`)
	if a := s.snap.Services[0].Endpoints[0]; a.State != StateHealthy || !a.Since.Equal(epoch.Add(4*time.Minute)) {
		t.Errorf("the endpoint is %s since %s, want healthy since 4m", a.State, a.Since.Sub(epoch))
	}
}

func TestTimeOfARecoveryIsShownOnlyWhileTheEndpointIsHealthy(t *testing.T) {
	s := play(t, `
		ab join and ab good and pin ab
		2s a fail
		4m a work
		5m a forgotten`)
	if a := s.snap.Services[0].Endpoints[0]; a.State != StateUnprobed || !a.Since.Equal(epoch) {
		t.Errorf("the endpoint is %s since %s, want unprobed since it was pinned", a.State, a.Since.Sub(epoch))
	}
}

func TestOutlierIsEjectedIfEjectionIsEnabled(t *testing.T) {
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
		want a lying until 92s    # The second ejection lasts twice as long.
		33s a idle
		92s
		want a lying
		93s a work                # It recovers.
		want served abcd
		want a healthy
		want weight a 1
		want weight b 1
		94s a fail                # It soon fails again.
		want a lying until 214s
		95s a idle
		214s
		244s                      # The trial ends without any request.
		want a healthy
		want weight b 1
		30m
		want quiet
		30m a fail
		want a lying until 1830s`, withEjection)
}

// A process dies, and its requests fail. Another one starts at its address.
func TestEndpointIsNotEjectedForFailuresOfThePreviousProcessAtItsAddress(t *testing.T) {
	withReportWindow := func(o *Options) { o.EjectOutliers, o.ReportWindow = true, 12*time.Second }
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
		70s a fail                # These failures are the same process's.
		want served bcd`, withReportWindow)
	play(t, `
		a-d join and a-d good
		1s a fail                 # It fails from the start.
		want served a-d
		12s
		want served bcd`, withReportWindow)
}

func TestFailureReportsFromOnlyOneMachineDoNotEjectAnEndpoint(t *testing.T) {
	play(t, `
		a-d join and a-d good
		1s a suspicious
		10m
		want served a-d
		want a lying`, withEjection)
}

func TestClientReportsCannotEjectMostOfAService(t *testing.T) {
	play(t, `
		a-d join and a-d good
		1s a fail and b fail
		want served cd
		2s c fail                 # A shared dependency is the likelier cause.
		want served a-d
		want weight a 1
		3s a idle and b idle
		want served a-d
		4s c work                 # a and b are still suspected.
		5s a fail and b fail
		want served cd
		6s c dead
		want served abd
		7s d dead
		want served ab`, withEjection)
	s := play(t, "a join and a good\n1s a fail\nwant served a\nwant a lying", withEjection)
	if got := s.snap.Services[0].Endpoints[0].describeState(); !strings.HasSuffix(got, "kept in service, because too many endpoints of its service are failing") {
		t.Errorf("the cause is %s, want it to say that too many endpoints are failing", got)
	}
}

func TestOutlierIsNotEjectedIfAnOperatorForcedOrPinnedIt(t *testing.T) {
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
		want a lying`, withEjection)
}

func TestEndpointThatFailsFromOneZoneIsDeprioritizedInThatZone(t *testing.T) {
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
	play(t, "abc join and abc good\n1s a cut\nwant cut none", withEjection)
}

// Whatever clients report, at least half of the usable endpoints are served, and never none.
func TestOutlierEjectionKeepsHalfOfTheUsableEndpoints(t *testing.T) {
	verbs := slices.Concat(reportVerbs, reportVerbs, []string{"fail", "fail", "dead", "good", "good", "failing", "nothing", "silent", "join", "drain", "release", "force"})
	rapid.Check(t, func(t *rapid.T) {
		opts := defaults
		opts.EjectOutliers = true
		randomScript(t, opts, verbs, func(s *script) {
			for _, svc := range s.snap.Services {
				usable, out, lying := 0, 0, 0
				for _, h := range s.eligibleEndpoints(*svc) {
					drained := h.Override != nil && h.Override.State != "force"
					switch {
					case drained || (h.Held && h.State != StateContradicted):
					case h.State == StateLying && !h.Served:
						usable, out, lying = usable+1, out+1, lying+1
					case h.State == StateDamped && !h.Served:
						usable, out = usable+1, out+1
					case h.Served:
						usable++
					}
				}
				if lying > 0 && (out*2 > usable || out == usable) {
					t.Fatalf("%d of %d endpoints are out, %d of them ejected, want at most half\n%s", out, usable, lying, s)
				}
			}
		})
	})
}

func TestEjectionTimeDoublesUpToALimit(t *testing.T) {
	want := []time.Duration{0, 30 * time.Second, time.Minute, 2 * time.Minute, 4 * time.Minute, 8 * time.Minute, 16 * time.Minute, 16 * time.Minute}
	for times, want := range want {
		if got := (outlierState{ejections: times}).ejectionTime(); got != want {
			t.Errorf("after %d ejections, the ejection time is %s, want %s", times, got, want)
		}
	}
}
