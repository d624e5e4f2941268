package eds

import (
	"cmp"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
)

// fleetAbsences implements history.Absences.
type fleetAbsences struct {
	snapshot func() *registry.Snapshot
	clients  *fleetClients
}

func (a fleetAbsences) Current(now time.Time) (entries []client.StateChange) {
	if !a.snapshot().Knowledge.MayConcludeDeath() {
		return nil
	}
	for _, s := range a.clients.others.Servers() {
		if !s.Reached {
			entries = append(entries, client.StateChange{
				At:     cmp.Or(s.LastContact, now),
				Kind:   history.KindServer,
				Server: s.Address,
				State:  history.Lost,
				Cause:  "it is down or cut off from the network",
			})
		}
	}
	return append(entries, a.clients.LostEnvoys(now)...)
}

func (a fleetAbsences) HasReturned(lost client.StateChange) bool {
	if lost.Kind == history.KindEnvoy {
		return a.clients.IsConnected(lost.Envoy)
	}
	return slices.ContainsFunc(a.clients.others.Servers(), func(s observed.Server) bool { return s.Reached && s.Address == lost.Server })
}
