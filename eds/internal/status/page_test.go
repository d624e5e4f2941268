package status

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// poolWithPage has the service web, which is pinned for a day to a page that gives every request an error.
func poolWithPage(t *testing.T) *pool {
	p := poolOf(t, "web")
	p.overrides = []override.Override{{
		Service: "web", Mode: override.Pin, Actor: "ann", Stamp: replica.Stamp{Wall: 1},
		Since: now, Until: now.Add(24 * time.Hour),
		Endpoints: []override.Endpoint{{Addr: netip.MustParseAddrPort("10.0.0.9:9100"), Weight: 1}},
	}}
	p.in.Traffic = map[string]loadstats.Traffic{"web": {Requests: loadstats.Requests{Done: 100, Failed: 100}}}
	return p
}

func TestErrorsOfAPlannedMaintenancePageAreOnlyANoteFor12Hours(t *testing.T) {
	p := poolWithPage(t)
	p.expectProblem(time.Hour, "")
	const want = "web: the list that ann pinned 1h0m0s ago looks like a maintenance page, so its 5xx responses raise no alert for another 11h"
	v := MergeReports([]Report{ReportOf(p.in)}, nil)
	if len(v.Problems) > 0 || len(v.Notes) != 1 || !strings.HasPrefix(v.Notes[0].Text, want) {
		t.Errorf("the problems are %+v, and the notes %+v", v.Problems, v.Notes)
	}
	p.in.Outcomes.HadPage = map[string]bool{"web": true}
	p.expectProblem(11*time.Hour, "pin", "are failing")
}

func TestErrorsUnderAnyOtherPinAreAProblem(t *testing.T) {
	addEntry := func(p *pool, addr netip.AddrPort) *override.Endpoint {
		list := &p.overrides[0].Endpoints
		*list = append([]override.Endpoint{{Addr: addr, Weight: 1}}, *list...)
		return &(*list)[0]
	}
	other := netip.MustParseAddrPort("10.0.0.8:9100")
	for name, change := range map[string]func(*pool){
		"it has no expiry":         func(p *pool) { p.overrides[0].Until = time.Time{} },
		"it is a merged list":      func(p *pool) { p.overrides[0].Mode = override.Merge },
		"it is empty":              func(p *pool) { p.overrides[0].Endpoints = nil },
		"an address is probed":     func(p *pool) { addEntry(p, other).Probe = true },
		"an address is registered": func(p *pool) { addEntry(p, p.members[0].Endpoint.Addr) },
		"a member has left an address": func(p *pool) {
			addEntry(p, p.members[0].Endpoint.Addr)
			p.updateMember(0, func(m *fleet.Member) { m.Liveness = fleet.Left })
		},
		"an address is a container": func(p *pool) {
			addEntry(p, other).Tags = map[string]string{agentproto.TagContainer: "web-1", agentproto.TagMachine: "a"}
		},
		"the page refuses connections": func(p *pool) {
			p.in.Traffic["web"] = loadstats.Traffic{Requests: loadstats.Requests{Done: 100, Failed: 100}, Unconnected: 100}
		},
	} {
		p := poolWithPage(t)
		change(p)
		p.advance(time.Minute)
		s := Evaluate(p.in)
		if n := len(s.Problems); n == 0 || s.Problems[n-1].Kind != "failing" {
			t.Errorf("%s: the problems are %+v", name, s.Problems)
		}
	}
}

func TestErrorsUnderAPinAreNoProblemIfTheCheckForFailuresIsOff(t *testing.T) {
	p := poolWithPage(t)
	p.overrides[0].Until = time.Time{}
	p.in.MaxFailureRatio = 0
	p.expectProblem(time.Minute, "")
}

func TestLoadReportsFromJustBeforeAnUnpinAreNoProblem(t *testing.T) {
	p := poolWithPage(t)
	p.overrides = nil
	p.in.Outcomes.HadPage = map[string]bool{"web": true}
	p.expectProblem(time.Minute, "")
	p.in.Outcomes.HadPage = nil
	p.expectProblem(time.Minute, "failing")
}

func TestGroupThatAPageLeavesEmptyIsNoProblemUnlessRequestsFail(t *testing.T) {
	for share, want := range map[split.Share]string{10_000: "", 90_000: "split"} {
		p := poolWithPage(t)
		p.overrides = append(p.overrides, override.Override{
			Service: "web", Endpoint: override.SplitKey, Stamp: replica.Stamp{Wall: 2}, Since: now,
			Split: &split.Split{Tag: "version", Groups: []split.Group{{Value: "2", Share: share}, {Rest: true, Share: split.Whole - share}}},
		})
		p.expectProblem(time.Hour, want)
	}
}
