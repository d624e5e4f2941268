package roster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestStoppedServerIsExpectedUntilItIsAccountedFor(t *testing.T) {
	for name, end := range map[string]func(*world){
		"it returns":             func(w *world) { w.start(3, 2) },
		"another replaces it":    func(w *world) { w.start(3, 3) },
		"its machine is revoked": func(w *world) { w.revoked = address(2).Addr() },
		"its machine leaves":     func(w *world) { w.left = address(2).Addr() },
		"it is dismissed":        (*world).dismiss,
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.isJoined = true
				w.members = append(slices.Clone(w.members), &fleet.Member{
					Role: fleet.RoleAgent, Gossip: address(2), Liveness: fleet.Alive,
					Endpoint: fleet.Endpoint{Tags: map[string]string{"machine": "web-2"}},
				})
				w.Servers()
				w.stop(2)
				stoppedAt := time.Now()
				for range 2 {
					time.Sleep(30 * 24 * time.Hour)
					if m := w.Missing(); len(m) != 1 || !m[0].StoppedAt.Equal(stoppedAt) || m[0].AgentMachine != "web-2" {
						t.Fatalf("the missing servers are %+v", m)
					}
					if len(w.Servers().Witnesses()) > 0 {
						t.Error("the stopped server is a witness")
					}
					w.restart()
				}
				end(w)
				if m := w.Missing(); len(m) > 0 {
					t.Errorf("still missing: %+v", m)
				}
			})
		})
	}
}

func TestStoppedServerIsNotExpectedUnlessItHasJoined(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.stop(2)
		if m := w.Missing(); len(m) > 0 {
			t.Errorf("the missing servers are %+v", m)
		}
	})
}

func TestDismissalDoesNotCoverTheNextStop(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.isJoined = true
		w.stop(2)
		w.dismiss()
		w.start(3, 2)
		w.stop(3)
		if m := w.Missing(); len(m) != 1 {
			t.Errorf("the missing servers are %+v", m)
		}
	})
}
