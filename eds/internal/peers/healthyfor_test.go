package peers

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestRestartedServerDoesNotVouchForTheTimeBeforeItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair()
		snap := serving(80)
		e := snap.Services[0].Endpoints[0]
		e.ID = uuid.UUID{3}
		e.State = registry.StateHealthy
		e.Since = time.Now().Add(-time.Hour) // The server has read this from its disk.
		snap.Members = []*fleet.Member{{ID: e.ID, Service: "web", Endpoint: e.Endpoint}}
		p.snaps[1].Store(snap)
		time.Sleep(10 * time.Second)
		for period, want := range map[time.Duration]bool{5 * time.Second: true, 20 * time.Second: false} {
			reached, complete := p.here.AnyReachedThroughout(t.Context(), probe.Key{ID: e.ID, Addr: e.Addr}, period)
			if reached != want || !complete {
				t.Errorf("for the last %s: reached is %t and complete is %t, want %t and true", period, reached, complete, want)
			}
		}
	})
}

func TestServerThatRestartedWhileCutOffDoesNotTakeItselfForTheOnlyOne(t *testing.T) {
	for state, isAlone := range map[roster.State]bool{roster.Lost: false, roster.Dismissed: true, roster.Left: true} {
		remembered := roster.Server{Member: &fleet.Member{ID: uuid.UUID{2}, Liveness: fleet.Dead}, State: state, Absent: true}
		p := New(Options{Roster: func() roster.List { return roster.List{remembered} }})
		if _, complete := p.AnyReachedThroughout(t.Context(), probe.Key{}, time.Second); complete != isAlone {
			t.Errorf("if the other server is %s, complete is %t", state, complete)
		}
		if opinion := p.AskToReach(t.Context(), probe.Key{}); (opinion == regstore.NoPeers) != isAlone {
			t.Errorf("if the other server is %s, the second opinion is %d", state, opinion)
		}
	}
}
