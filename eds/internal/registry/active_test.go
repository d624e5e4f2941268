package registry

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// idleFleet returns a Registry that has decided on the services a and b until nothing is pending, and its last Input.
func idleFleet() (*Registry, Input) {
	r := New(Options{})
	in := Input{Now: epoch, Settled: true, Members: []*fleet.Member{memberWithRoutes(1, "a"), memberWithRoutes(2, "b")}}
	for range 2 {
		in.Now = in.Now.Add(time.Second)
		r.Decide(in)
	}
	return r, in
}

func TestNewServiceLeavesTheIdleServicesUnvisited(t *testing.T) {
	r, in := idleFleet()
	before := r.last
	in.Members = append(in.Members[:2:2], memberWithRoutes(3, "c"))
	after, _ := r.Decide(in)
	var changed, active []string
	ForEachChange(before.Services, after.Services, func(_, next *Service) { changed = append(changed, next.Name) })
	for _, svc := range r.activeServices(&in) {
		active = append(active, svc.name)
	}
	if len(changed) != 1 || changed[0] != "c" || len(active) > 1 {
		t.Errorf("readers visit %q and the next decision %q, want only c", changed, active)
	}
}

func TestTroubleThatClientsReportWakesAnIdleService(t *testing.T) {
	key := probe.KeyOf(memberWithRoutes(2, "b"))
	for name, report := range map[string]func(*Input){
		"failure": func(in *Input) { in.Reports = map[string][]loadstats.Verdict{"b": {{Addr: key.Addr, Fails: true}}} },
		"penalty": func(in *Input) { in.Penalties = map[string][]probe.Key{"b": {key}} },
		"streak":  func(in *Input) { in.Streaks = map[string][]probe.Key{"b": {key}} },
		"rest":    func(in *Input) { in.Rests = map[string]map[probe.Key]Rest{"b": {key: {}}} },
	} {
		r, in := idleFleet()
		report(&in)
		if active := r.activeServices(&in); len(active) != 1 || active[0].name != "b" {
			t.Errorf("%s: %d services are active, want only b", name, len(active))
		}
	}
}
