package eds

import (
	"context"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/reconcile"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers/turn"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
)

// newFirstCopies returns the controller that pins each database to its first copy.
func newFirstCopies(
	base *baseParts,
	cluster *clusterParts,
	stores *storeParts,
	evidence *evidenceParts,
	turns *turn.Queue,
) *reconcile.FirstCopies {
	return reconcile.NewFirstCopies(reconcile.FirstCopiesOptions{
		Overrides:      stores.overrides,
		Forwarded:      evidence.clients.ForwardedServices,
		PeersReachable: func() bool { return allRespond(cluster.roster.Servers(), cluster.otherServers.Servers()) },
		InTurn: func(ctx context.Context, key override.Key, write func() error) error {
			endTurn, err := turns.Take(ctx)
			if err != nil {
				return err
			}
			err = write()
			stamp, _ := stores.overrides.StampOf(key.ID())
			_ = endTurn(turn.Stamps{key.ID(): stamp}) // The write is stored even if the turn has expired.
			return err
		},
		OwnFreeze: func() override.PinFreeze {
			if restore := base.restoreMonitor().Unconfirmed(); restore != nil {
				return override.PinFreeze{Cause: override.FrozenByRestore, Since: restore.Since}
			}
			if since, isSuspected := stores.dataLoss.SuspectedLoss(); isSuspected {
				return override.PinFreeze{Cause: override.FrozenByDataLoss, Since: since}
			}
			return override.PinFreeze{}
		},
		IsDismissed: func(f override.PinFreeze) bool {
			return base.dismissals.Current().Covers(string(f.Cause), "", "", f.Since)
		},
		Logger: base.opts.Logger,
	})
}

// allRespond reports whether the other servers respond, except those that are gone for good or that an operator has dismissed.
// It includes a lost server that only the disk remembers.
func allRespond(servers roster.List, polled []observed.Server) bool {
	for _, s := range servers {
		isAwaited := s.State == roster.Active || s.State == roster.Lost
		if isAwaited && !slices.ContainsFunc(polled, func(p observed.Server) bool { return p.ID == s.ID && p.Reached }) {
			return false
		}
	}
	return true
}
