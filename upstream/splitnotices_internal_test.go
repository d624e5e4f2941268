package upstream

import (
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/splitnotice"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

func TestSplitNoticeAppliesWhileItsEDSServerIsActive(t *testing.T) {
	a := &fleet.Member{ID: uuid.UUID{1}, Role: fleet.RoleEDS, Liveness: fleet.Alive}
	b := &fleet.Member{ID: uuid.UUID{2}, Role: fleet.RoleEDS, Liveness: fleet.Alive}
	members, notice := []*fleet.Member{a, b}, splitnotice.Notice{NoShare: "version=2 gets 0 %"}
	n := newSplitNotices(splitnotice.SignalFrom(splitnotice.WithSignal(t.Context(), latest.NewSignal())))
	n.record(b.ID, notice, members)
	for range 2 * maxReceipts {
		n.record(uuid.New(), splitnotice.Notice{Needed: "from an unknown server"}, members)
	}
	if got := n.current(members); got != notice || len(n.byServer) > maxReceipts || len(n.changed) != 1 {
		t.Errorf("got %+v among %d notices, and %d signals", got, len(n.byServer), len(n.changed))
	}
	b.Liveness = fleet.Dead
	if got := n.current(members); got != (splitnotice.Notice{}) {
		t.Errorf("got %+v from a server that is gone", got)
	}
}
