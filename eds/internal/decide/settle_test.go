package decide

import (
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// If members keep joining, the server stops waiting after a timeout.
func TestStartingServerBecomesReadyOnceMembersStopJoining(t *testing.T) {
	start := time.Unix(1000, 0)
	sec := func(s float64) time.Time { return start.Add(time.Duration(s * float64(time.Second))) }
	type event struct {
		at       float64
		what     string // One of the cases in the switch below, or empty if only time passes.
		settle   bool   // Whether the server must have settled by then.
		unprobed bool
	}
	for _, tt := range []struct {
		name          string
		hasSeeds      bool
		events        []event
		hasRemembered bool
		silent        bool
	}{
		{"no member to expect", false, []event{{0, "", true, false}}, false, false},
		{"no endpoint answers", true, []event{{0, "", false, false}, {9.9, "", false, false}, {10, "", true, false}}, false, false},
		{"changes without a join", true, []event{{1, "another joins", false, false}, {9, "", false, false}, {10, "", true, false}}, false, false},
		{"joined and quiet", true, []event{{1, "joined", false, false}, {2.9, "", false, false}, {3, "", true, false}}, false, false},
		{"members keep joining", true, []event{{1, "joined", false, false}, {2.5, "another joins", false, false}, {4, "another joins", false, false}, {5.9, "", false, false}, {6, "", true, false}}, false, false},
		{"joined, and members are stopped", true, []event{{1, "joined", false, false}, {2, "one drains", false, false}, {2.5, "one leaves", false, false}, {3, "", true, false}}, false, false},
		{"members join until the timeout", true, []event{{1, "joined", false, false}, {9, "another joins", false, false}, {9.9, "", false, false}, {10, "", true, false}}, false, false},
		{"joined, quiet, and the probes are slow", true, []event{{1, "joined", false, true}, {3, "", false, true}, {3.9, "", false, true}, {4, "", true, true}}, false, false},
		{"joined, quiet, and the probes answer", true, []event{{1, "joined", false, true}, {3, "", false, true}, {3.1, "", true, false}}, false, false},
		{"no remembered member answers", false, []event{{0, "", false, false}, {10, "", false, false}, {599, "", false, false}, {6000, "", false, false}}, true, true},
		{"remembered members answer after a minute, none joins", false, []event{{10, "", false, false}, {58, "", false, false}, {60, "heard", false, false}, {67.9, "", false, false}, {68, "", true, false}}, true, true},
		{"joined after a silence of a minute", false, []event{{58, "", false, false}, {60, "joined", false, false}, {60, "heard", false, false}, {61.9, "", false, false}, {62, "", true, false}}, true, true},
		{"remembered members answer, none joins", false, []event{{0, "", false, false}, {10, "", true, false}}, true, false},
		{"joined, and no endpoint answers", false, []event{{0, "", false, false}, {1, "joined", false, false}, {3, "", false, false}, {4, "", true, false}}, true, true},
		{"settling is permanent", true, []event{{1, "joined", false, false}, {3, "", true, false}, {3.1, "another joins", true, false}}, false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			silent := tt.silent
			s := newSettleTracker(start, tt.hasSeeds, tt.hasRemembered, false)
			pool := []*fleet.Member{{ID: uuid.New(), Liveness: fleet.Alive}}
			s.observeMembers(start, pool)
			for _, e := range tt.events {
				switch now := sec(e.at); e.what {
				case "joined":
					s.markJoined(now)
				case "another joins":
					pool = append(pool, &fleet.Member{ID: uuid.New(), Liveness: fleet.Alive})
				case "one drains":
					pool[0].Endpoint.Health = fleet.Draining
				case "one leaves":
					pool[0].Liveness = fleet.Left
				case "heard":
					silent = false
				}
				s.observeMembers(sec(e.at), pool)
				unprobed := time.Duration(0)
				if e.unprobed {
					unprobed = firstProbeTimeout
				}
				settled, due := s.trySettle(sec(e.at), unprobed, silent)
				if settled != e.settle {
					t.Fatalf("at %v s: settled %v, want %v", e.at, settled, e.settle)
				}
				if !settled && !due.After(sec(e.at)) {
					t.Fatalf("at %v s: due %v is not later", e.at, due)
				}
			}
		})
	}
}
