package status

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestCrowdOfUnansweredMembersGetsTheRemedyForAStorm(t *testing.T) {
	for name, tt := range map[string]struct {
		members    int
		change     func(i int, m *fleet.Member)
		wantAdvice bool
	}{
		"dozens at one address": {minCrowd, func(int, *fleet.Member) {}, true},
		"of different services": {minCrowd, func(i int, m *fleet.Member) { m.Service = fmt.Sprint("web", i%3) }, true},
		"fewer":                 {minCrowd - 1, func(int, *fleet.Member) {}, false},
		"for another reason":    {minCrowd, func(_ int, m *fleet.Member) { m.Quarantine, m.IsUnanswered = "its service is full", false }, false},
		"on many machines": {minCrowd, func(i int, m *fleet.Member) {
			m.Gossip = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 1, byte(i)}), 7946)
		}, false},
		"most have just been deployed": {2 * minCrowd, func(i int, m *fleet.Member) {
			if i > 0 {
				m.Since = now
			}
		}, false},
	} {
		snap := &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()}
		for i := range tt.members {
			m := &fleet.Member{
				ID: uuid.UUID{byte(i + 1)}, Role: fleet.RoleUpstream, Service: "web", Liveness: fleet.Alive,
				Since: now.Add(-time.Minute), Gossip: netip.MustParseAddrPort(fmt.Sprint("10.0.0.7:", 7946+i)),
			}
			m.Quarantine = fmt.Sprintf("it has not answered this server at its gossip address %s yet", m.Gossip)
			m.IsUnanswered = true
			tt.change(i, m)
			snap.Members = append(snap.Members, m)
		}
		problems := Evaluate(Input{Now: now, Snapshot: snap}).Problems
		if len(problems) == 0 {
			t.Errorf("%s: there is no problem", name)
		}
		for _, p := range problems {
			hasAdvice := strings.Contains(p.Text, "members at 10.0.0.7") && strings.Contains(p.Text, "--profile wan")
			if hasAdvice != tt.wantAdvice {
				t.Errorf("%s: the problem is %q, want advice: %t", name, p.Text, tt.wantAdvice)
			}
		}
	}
}
