package status

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// stopsAt adds a process of web that has left with the given report.
func (p *pool) stopsAt(addr string, report *fleet.Crashes) {
	p.in.Now = p.in.Now.Add(time.Second)
	m := *p.members[0]
	m.ID, m.Endpoint.Addr = uuid.UUID{9, 15: byte(len(p.members))}, netip.MustParseAddrPort(addr)
	m.Started, m.Since = p.in.Now, p.in.Now
	m.Liveness, m.Endpoint.Health, m.Crashes = fleet.Left, fleet.Draining, report
	p.members = append(slices.Clone(p.members), &m)
}

func TestAStopBeforeTheDrainNamesKillModeUntilAStopGoesWell(t *testing.T) {
	p := newPool(t)
	const addr = "10.0.0.9:9001"
	p.stopsAt(addr, &fleet.Crashes{BeforeDrain: true, Unit: "web.service"})
	p.stopsAt(addr, &fleet.Crashes{BeforeDrain: true, Unit: "web.service"})
	p.stopsAt("10.0.0.9:9002", nil)
	p.startsAt("web", addr, false)
	assertVerdict(t, p.verdictAfter(time.Second), "note kill_mode: add KillMode=mixed to the [Service] section of web.service")
	p.stopsAt(addr, nil)
	assertVerdict(t, p.verdictAfter(time.Second), "unseen")
}
