package registry

import "testing"

// The table also shows when a server may serve clients, deny that something exists, or forget it.
func TestServerMayNotDeclareMembersDeadWhileItIsStartingOrPausedOrIsolated(t *testing.T) {
	type answers struct{ serve, denyExistence, forget, concludeDeath bool }
	for conditions, want := range map[Conditions]answers{
		{}:                              {},
		{Paused: true}:                  {},
		{Isolated: true}:                {},
		{Paused: true, Isolated: true}:  {},
		{Settled: true}:                 {serve: true, denyExistence: true, forget: true, concludeDeath: true},
		{Settled: true, Paused: true}:   {denyExistence: true, forget: true},
		{Settled: true, Isolated: true}: {serve: true, denyExistence: true},
		{Settled: true, Paused: true, Isolated: true}: {denyExistence: true},
	} {
		k := conditions.Knowledge()
		if got := (answers{k.MayServe(), k.MayDenyExistence(), k.MayForget(), k.MayConcludeDeath()}); got != want {
			t.Errorf("%+v: got %+v, want %+v", conditions, got, want)
		}
	}
}

func TestRecentlyPausedServerMayNotMakeDecisionsThatDependOnTiming(t *testing.T) {
	k := Conditions{Settled: true}.Knowledge().Interrupted()
	if k.MayServe() || k.MayConcludeDeath() || k.MayTrustTiming() {
		t.Errorf("%+v may serve, conclude a death or trust its timing", k)
	}
	if !k.MayDenyExistence() || !k.MayForget() {
		t.Errorf("%+v may not deny existence or forget", k)
	}
	if k := (Conditions{Paused: true, Isolated: true}).Knowledge(); !k.MayTrustTiming() {
		t.Errorf("%+v may not trust its timing, although there was no pause in the period", k)
	}
}
