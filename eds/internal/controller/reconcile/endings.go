package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	endingsEvery = time.Second
	endAfter     = time.Hour // How long a process must be dead or unknown before its overrides are revoked.
)

// Orphans revokes the overrides of processes that are gone for good. Every EDS server does this independently, because
// it does not matter whose tombstone wins.
type Endings struct {
	overrides *override.Store
	logger    *slog.Logger
	again     *slog.Logger // Rate-limited, for messages that every pass may repeat.
	latest    latest.Value[*registry.Snapshot]

	// Only Run uses this field.
	gone map[uuid.UUID]time.Time // Since when each process with an override has been dead or unknown.
}

func NewEndings(overrides *override.Store, logger *slog.Logger) *Endings {
	return &Endings{overrides: overrides, logger: logger, again: logthrottle.Logger(logger), latest: latest.New[*registry.Snapshot](), gone: make(map[uuid.UUID]time.Time)}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (e *Endings) Update(snap *registry.Snapshot) {
	e.latest.Put(snap)
}

// Run checks for orphaned overrides every second until ctx is done. It revokes nothing before gossip has settled or
// while this server may be partitioned.
func (e *Endings) Run(ctx context.Context) {
	snap := &registry.Snapshot{}
	tick := time.NewTicker(endingsEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap = <-e.latest:
			continue
		case <-tick.C:
		}
		if !snap.Settled || snap.Isolated {
			continue
		}
		for _, over := range e.over(snap, time.Now()) {
			if ctx.Err() != nil || !e.end(over) {
				break
			}
		}
	}
}

// orphan is an override to revoke, with the reason.
type ending struct {
	key    override.Key
	reason string
}

// findOrphans returns the overrides whose process has left, or has been dead or unknown for orphanTimeout.
func (e *Endings) over(snap *registry.Snapshot, now time.Time) []ending {
	list, _ := e.overrides.Active()
	if len(list) == 0 {
		return nil
	}
	var over []ending
	gone := make(map[uuid.UUID]time.Time)
	for _, o := range list {
		id, err := uuid.Parse(o.Endpoint)
		if err != nil {
			continue
		}
		m, known := snap.Member(id)
		switch since, waiting := e.gone[id]; {
		case known && m.Liveness == fleet.Left:
			over = append(over, ending{o.Key, "the process has left"})
		case known && m.Liveness == fleet.Dead && now.Sub(m.Since) > endAfter && (!snap.Serves(m) || o.State == override.Force):
			over = append(over, ending{o.Key, "the process has been dead for an hour"})
		case known && m.Liveness == fleet.Dead:
			gone[id] = m.Since // Remember the time, because the pool may forget the member before the timeout.
		case known:
		case waiting && now.Sub(since) > endAfter:
			over = append(over, ending{o.Key, "the process has been gone for an hour"})
		case waiting:
			gone[id] = since
		default:
			gone[id] = now
		}
	}
	e.gone = gone
	return over
}

// revoke revokes one override. It reports false if the write failed, so that the caller stops for now.
func (e *Endings) end(over ending) bool {
	_, _, err := e.overrides.Revoke(over.key, override.SystemActor, over.reason, nil)
	switch {
	case errors.Is(err, override.ErrNotFound): // Another server or an operator has already revoked it.
	case err != nil:
		e.again.Warn("override for a process that has left could not be removed; trying again", "service", over.key.Service, "id", over.key.Endpoint, "err", err)
		return false
	default:
		e.logger.Info("override ended", "service", over.key.Service, "id", over.key.Endpoint, "reason", over.reason)
	}
	return true
}
