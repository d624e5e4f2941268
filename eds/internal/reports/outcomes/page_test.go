package outcomes

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// pin pins shop to one unregistered address. A duration of zero means that the pin has no expiry.
func (f *fixture) pin(lasts time.Duration) *registry.Service {
	shop := f.snap.Services[0]
	shop.Mode, shop.List = override.Pin, &override.Override{Since: f.now}
	shop.Endpoints = []*registry.Endpoint{{Source: registry.Manual, State: registry.StateUnprobed, Served: true}}
	if lasts > 0 {
		shop.List.Until = f.now.Add(lasts)
	}
	return shop
}

// timed returns c with the latencies of n responses, which shows that an endpoint sent them.
func timed(c client.OutcomeCounts, n uint32) client.OutcomeCounts {
	c.Latency = []uint32{n}
	return c
}

func TestOnlyThePagesOwnErrorsAreExcusedDuringPlannedMaintenance(t *testing.T) {
	type phases = [][]client.OutcomeCounts
	refused := got(0, 100, 0)
	page := timed(refused, 100)
	for name, tt := range map[string]struct {
		phases phases
		want   string
	}{
		"the page answers":               {phases{times(30, page)}, strings.Repeat(".", 30)},
		"its latencies are late":         {phases{times(50, got(0, 9, 0), timed(idle, 9))}, strings.Repeat(".", 100)},
		"it refuses connections":         {phases{times(6, refused)}, "...FFF"},
		"it dies and returns":            {phases{times(6, page), times(5, refused), times(3, page)}, ".........FFF.."},
		"half of the callers are denied": {phases{times(7, timed(refused, 50))}, "....FFF"},
		"it hangs":                       {phases{times(2, page), times(5, got(0, 0, 10))}, ".....UU"},
	} {
		f := newFixture(0.1)
		f.pin(time.Hour)
		if verdicts := f.play(tt.phases...); verdicts != tt.want {
			t.Errorf("%s: the verdicts are %s, want %s", name, verdicts, tt.want)
		}
	}
}

func TestRefusedConnectionsOfAQuietSitesPageAreAProblem(t *testing.T) {
	f := newFixture(0.1)
	f.pin(time.Hour)
	if verdicts := f.play(times(60, got(0, 1, 0))); !strings.HasSuffix(verdicts, "F") {
		t.Errorf("the verdicts are %s", verdicts)
	}
}

func TestErrorsOfAPageAreShownAndBecomeAProblemAfter12Hours(t *testing.T) {
	f := newFixture(0.1)
	f.pin(24 * time.Hour)
	f.now = f.now.Add(12*time.Hour - time.Minute - time.Second)
	if verdicts := f.play(times(10, timed(got(0, 100, 0), 100))); verdicts != "........FF" {
		t.Errorf("the verdicts are %s", verdicts)
	}
	if callers := f.LastMinute("shop"); callers.ServerErrors != 600 {
		t.Errorf("the figures are %+v, want all 600 errors", callers)
	}
}

func TestErrorsAfterAPinAreANewProblemThatNoDismissalCovers(t *testing.T) {
	for name, tt := range map[string]struct {
		isProbed bool
		want     string
	}{
		"a page":            {false, "...FFF"},
		"a probed endpoint": {true, "FFFFFF"},
	} {
		f := newFixture(0.1)
		f.pin(0).Endpoints[0].Probe = tt.isProbed
		if verdicts := f.play(times(30, timed(got(0, 99, 0), 99))); !strings.HasSuffix(verdicts, "F") {
			t.Fatalf("%s: under a pin without an expiry, the verdicts are %s", name, verdicts)
		}
		unpinned := f.now
		f.setServices("shop")
		if verdicts := f.play(times(6, got(66, 33, 0))); verdicts != tt.want {
			t.Fatalf("%s: afterwards, the verdicts are %s, want %s", name, verdicts, tt.want)
		}
		if since := f.Verdict().Outages[0].Failing.Since; !since.After(unpinned) {
			t.Errorf("%s: the problem began at %s, before the pin ended", name, since)
		}
	}
}

// A start time that kept moving would end every dismissal, and repeat the notification.
func TestProblemKeepsItsStartWhileItsServiceStaysPinned(t *testing.T) {
	f := newFixture(0.1)
	f.pin(0).Endpoints[0].Probe = true
	f.play(times(10, got(0, 99, 0)))
	since := f.Verdict().Outages[0].Failing.Since
	f.play(times(2, got(0, 99, 0)))
	if got := f.Verdict().Outages[0].Failing.Since; !got.Equal(since) {
		t.Errorf("the start has moved from %s to %s", since, got)
	}
}

func TestEndOfAPinStartsNoProblemInAHealthyService(t *testing.T) {
	f := newFixture(0.1)
	f.pin(0).Endpoints[0].Probe = true
	f.play(times(3, got(99, 0, 0)))
	f.setServices("shop")
	if verdicts := f.play(times(3, got(99, 0, 0))); verdicts != "..." {
		t.Errorf("the verdicts are %s", verdicts)
	}
}

func TestVerdictRemembersAPageForOneInterval(t *testing.T) {
	f := newFixture(0.1)
	f.pin(time.Hour)
	f.play(times(1, idle))
	f.setServices("shop")
	for i, want := range []bool{true, true, false} {
		if got := f.Verdict().HadPage["shop"]; got != want {
			t.Errorf("after %d intervals, HadPage is %t", i, got)
		}
		f.play(times(1, idle))
	}
}
