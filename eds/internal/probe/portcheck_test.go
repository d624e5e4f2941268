package probe

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Timeouts do not clear the Responded flag either.
func TestEndpointStaysMarkedDeadWhenLaterProbesTimeOut(t *testing.T) {
	for script, want := range map[string]Evidence{
		"dark":       {Verdict: Silent},
		"die dark":   {Verdict: Dead},
		"start dark": {Verdict: Silent, Responded: true},
	} {
		inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
			s.targets[0] = Target{Addr: s.targets[0].Addr, Kind: fleet.ProbeTCP, ThirdParty: true}
			for action := range strings.FieldsSeq(script) {
				s.do(0, action)
				s.watch(s.targets...)
				s.pass(time.Minute)
			}
			if got := s.evidence(0); !got.TimedOut || got.Verdict != want.Verdict || got.Responded != want.Responded {
				t.Errorf("after %q, the evidence is %+v, want a timeout and %+v", script, got, want)
			}
		})
	}
}
