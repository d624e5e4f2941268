package status

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// kill makes gossip declare an endpoint of the pool's only service dead, after which the Snapshot no longer lists it.
func (p *pool) kill(endpoint byte) {
	p.setVerdict("web", probe.Dead, endpoint)
	p.updateMember(int(endpoint-1), func(m *fleet.Member) { m.Liveness, m.Since = fleet.Dead, p.in.Now })
}

func (p *pool) expectCounts(served, known, total int) {
	p.Helper()
	if e := Evaluate(p.in).Endpoints; e.Served != served || e.Known != known || e.Total != total {
		p.Errorf("the counts are %+v, want %d served, %d known and a total of %d", e, served, known, total)
	}
}

func TestTotalCountsLostEndpointsUntilTheyAreReplacedOrNoProblem(t *testing.T) {
	p := poolOf(t, "web")
	p.kill(2)
	p.kill(3)
	p.expectProblem(time.Second, "part", "2 of 3 endpoints went down")
	p.expectCounts(1, 1, 3)

	replacement := *p.members[0]
	replacement.ID[15], replacement.Started, replacement.Endpoint.Addr = 4, p.in.Now, netip.MustParseAddrPort("10.0.0.2:9000")
	p.members = append(p.members[:3:3], &replacement)
	p.setVerdict("web", probe.Good, 4)
	p.advance(time.Second)
	p.expectCounts(2, 2, 3)

	p.advance(lossProblemPeriod)
	p.expectCounts(2, 2, 2)
}

// Whether a Snapshot lists a dead endpoint depends on what left last, about which two servers can differ.
func TestTotalOfAnEmptyServiceIsTheSameWhetherItsDrainOrItsCrashCameLast(t *testing.T) {
	for _, isDrainLast := range []bool{false, true} {
		p := poolOf(t, "web")
		p.kill(3)
		p.advance(time.Second)
		drain := func() {
			p.overrides = drainOf("web", "10.0.0.1:80")
			p.overrides[0].Since = p.in.Now
		}
		steps := []func(){drain, func() { p.kill(2) }}
		if isDrainLast {
			steps[0], steps[1] = steps[1], steps[0]
		}
		for _, step := range steps {
			step()
			p.advance(time.Second)
		}
		s := Evaluate(p.in)
		check(t, "problems", s.Problems[:1], "empty: 0 of 3 endpoints in service")
		if s.Endpoints.Total != 3 {
			t.Errorf("the counts are %+v", s.Endpoints)
		}
	}
}
