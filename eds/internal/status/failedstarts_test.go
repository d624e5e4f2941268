package status

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// startsAt adds a process of a service at an address. If fails is true, it has left after its start timed out.
func (p *pool) startsAt(service, addr string, fails bool) {
	p.in.Now = p.in.Now.Add(time.Second)
	m := *p.members[0]
	m.ID, m.Service, m.Endpoint.Addr = uuid.UUID{9, 15: byte(len(p.members))}, service, netip.MustParseAddrPort(addr)
	m.Started, m.Since = p.in.Now, p.in.Now
	if fails {
		m.Liveness, m.Endpoint.Health = fleet.Left, fleet.Draining
		m.Crashes = &fleet.Crashes{StartTimedOut: true, NeverHealthy: true, Final: true, LastCheck: "connection refused"}
	} else {
		p.evidence[probe.KeyOf(&m)] = probe.Evidence{Verdict: probe.Good, Since: p.in.Now, Probed: true}
	}
	p.members = append(slices.Clone(p.members), &m)
}

func TestFailedStartIsAProblemUntilTheApplicationStarts(t *testing.T) {
	for _, service := range []string{"web", "new"} {
		p := newPool(t)
		p.startsAt(service, "10.0.0.9:9001", true)
		p.startsAt(service, "10.0.0.9:9001", true)
		s := p.expectProblem(time.Second, "crash_loop", "10.0.0.9:9001 failed to start 1s ago", "the last check failed: connection refused")
		if len(s.Problems) != 1 || s.Endpoints.Lost != 0 {
			t.Errorf("%s: %d endpoints are lost, and the problems are %+v", service, s.Endpoints.Lost, s.Problems)
		}
		p.startsAt(service, "10.0.0.8:9000", false)
		p.expectProblem(time.Second, "crash_loop")
		p.startsAt(service, "10.0.0.9:9000", false)
		p.expectProblem(time.Second, "")
	}
}

func TestFailedStartThatDoesNotRecurBecomesANote(t *testing.T) {
	p := newPool(t)
	p.startsAt("web", "10.0.0.9:9001", true)
	assertVerdict(t, p.verdictAfter(lossProblemPeriod), "note crash_loop: failed to start 10m0s ago")
}

func TestApplicationThatExitsAtOnceUnderSystemdIsReportedWithItsJournal(t *testing.T) {
	p := newPool(t)
	p.startsAt("web", "10.0.0.9:9001", true)
	p.members[len(p.members)-1].Crashes = &fleet.Crashes{ExitCode: 1, NeverHealthy: true, Final: true, Unit: "rollcall@web.service"}
	p.expectProblem(time.Second, "crash_loop", "exited with code 1", "journalctl -u rollcall@web.service")
}
