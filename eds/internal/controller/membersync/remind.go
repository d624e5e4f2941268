package membersync

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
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
	tick := time.NewTicker(remindInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if ctx.Err() != nil {
			return
		}
		lost := servedButDead(snapshot())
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
	}
}

// servedButDead returns the upstreams that gossip considers dead but that are served because they pass their health
// checks.
func servedButDead(snap *registry.Snapshot) []*fleet.Member {
	var dead []*fleet.Member
	for _, m := range snap.Members {
		if m.Liveness != fleet.Dead || m.Role != fleet.RoleUpstream || !m.Gossip.IsValid() {
			continue
		}
		// A held endpoint is served only because the guard limits how many are removed at once, not because it passes
		// its health check.
		if ep := snap.ServedEndpoint(m); ep != nil && !ep.Held {
			dead = append(dead, m)
		}
	}
	return dead
}
