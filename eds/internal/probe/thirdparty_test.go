//go:build !race || long

package probe

import (
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// An idle probe connection would block an application that serves one connection at a time.
func TestProberOpensOneShortLivedConnectionAtATimeToThirdPartyApplications(t *testing.T) {
	prereq.LongSimulation(t)
	for _, kind := range []fleet.ProbeKind{fleet.ProbeHTTP, fleet.ProbeTCP} {
		for _, script := range []string{"10m", "slow/300ms 10m", "slow/2s 10m", "hang 1m", "hangup 1m", "status/503 1m", "raw/junk 1m"} {
			inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
				s.targets[0].Kind, s.targets[0].ThirdParty, s.targets[0].Gossip, s.targets[0].ID = kind, true, noPort, uuid.Nil
				s.watch(s.targets...)
				for action := range strings.FieldsSeq(script) {
					d, err := time.ParseDuration(action)
					if err != nil {
						s.do(0, action)
						continue
					}
					for range d / (10 * time.Millisecond) {
						s.pass(10 * time.Millisecond)
						n := s.port(0).open()
						if n > 1 || (n > 0 && script == "10m") {
							t.Fatalf("%s, %q: %d connections are open, want at most 1 and none idle", kind, script, n)
						}
					}
				}
				if script == "10m" {
					s.want(0, Good)
				}
			})
		}
	}
}
