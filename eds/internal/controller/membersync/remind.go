package membersync

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

const (
	remindInterval = 2 * time.Second
	// A round sends this many reminders at most, all in parallel. It therefore delays shutdown by no more than one TCP
	// timeout of the gossip profile.
	maxRemindersPerRound = 16
)

// Remind periodically notifies the members that gossip considers dead although they pass their health checks, so that
// they rejoin. That happens when a death was forged or an update was lost. Remind runs until ctx is done.
func Remind(
	ctx context.Context,
	snapshot func() *registry.Snapshot,
	notify func(*fleet.Member) error,
	logger *slog.Logger,
) {
	var dead slicediff.Subset[fleet.Member]
	periodic.Every(ctx, remindInterval, func() {
		if ctx.Err() != nil {
			return
		}
		snap := snapshot()
		lost := passingChecks(snap, dead.Update(snap.Members, fleet.CompareIDs, isDeadUpstream))
		rand.Shuffle(len(lost), func(i, j int) { lost[i], lost[j] = lost[j], lost[i] })
		var g errgroup.Group
		for _, m := range lost[:min(len(lost), maxRemindersPerRound)] { // Later rounds reach the others.
			g.Go(func() error {
				if err := notify(m); err != nil {
					logger.Debug("could not notify a member that gossip lost", "id", m.ID, "gossip", m.Gossip, "err", err)
				}
				return nil
			})
		}
		_ = g.Wait() // Each goroutine logs its own error.
	})
}

// isDeadUpstream reports whether m is an upstream that gossip considers dead.
func isDeadUpstream(m *fleet.Member) bool {
	return m.Liveness == fleet.Dead && m.Role == fleet.RoleUpstream && m.Gossip.IsValid()
}

// passingChecks returns the members that are served because they pass their health checks.
func passingChecks(snap *registry.Snapshot, members []*fleet.Member) (passing []*fleet.Member) {
	for _, m := range members {
		// A held endpoint is served only because the guard limits how many are removed at once, not because it passes
		// its health check.
		if ep := snap.ServedEndpoint(m); ep != nil && !ep.Held {
			passing = append(passing, m)
		}
	}
	return passing
}
