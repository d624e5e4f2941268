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
	orphanCheckInterval = time.Second
	orphanTimeout       = time.Hour // How long a process must be dead or unknown before its overrides are revoked.
)

// Orphans revokes the overrides that target a process by its member ID, such as a drain, once that process is gone for
// good. Every EDS server does this independently, because it does not matter whose revocation wins.
type Orphans struct {
	overrides *override.Store
	logger    *slog.Logger
	throttled *slog.Logger // Rate-limited, for messages that every pass may repeat.
	latest    latest.Value[*registry.Snapshot]

	// Only Run uses this field.
	goneSince map[uuid.UUID]time.Time // Since when each process with an override has been dead or unknown.
}

func NewOrphans(overrides *override.Store, logger *slog.Logger) *Orphans {
	return &Orphans{
		overrides: overrides,
		logger:    logger,
		throttled: logthrottle.Logger(logger),
		latest:    latest.New[*registry.Snapshot](),
		goneSince: make(map[uuid.UUID]time.Time),
	}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (r *Orphans) Update(snap *registry.Snapshot) {
	r.latest.Put(snap)
}

// Run checks for orphaned overrides every second until ctx is done. It revokes nothing while a missing process may be
// this server's own fault.
func (r *Orphans) Run(ctx context.Context) {
	watchSnapshots(ctx, r.latest, orphanCheckInterval, func(snap *registry.Snapshot, isTick bool) {
		if !isTick || !snap.Knowledge.MayConcludeDeath() {
			return
		}
		for _, o := range r.findOrphans(snap, time.Now()) {
			if ctx.Err() != nil || !r.revoke(o) {
				break
			}
		}
	})
}

// orphan is an override to revoke, with the reason.
type orphan struct {
	key    override.Key
	reason string
}

// findOrphans returns the overrides whose process has left, or has been dead or unknown for orphanTimeout.
func (r *Orphans) findOrphans(snap *registry.Snapshot, now time.Time) []orphan {
	list, _ := r.overrides.Active()
	if len(list) == 0 {
		return nil
	}
	var orphans []orphan
	gone := make(map[uuid.UUID]time.Time)
	for _, o := range list {
		id, err := uuid.Parse(o.Endpoint)
		if err != nil {
			continue
		}
		m, known := snap.Member(id)
		isLongDead := known && m.Liveness == fleet.Dead && now.Sub(m.Since) > orphanTimeout
		switch since, wasGone := r.goneSince[id]; {
		case known && m.Liveness == fleet.Left:
			orphans = append(orphans, orphan{o.Key, "the process has left"})
		case isLongDead && (!snap.Serves(m) || o.State == override.Force):
			// A member that is still served passes its health checks and keeps its overrides, unless an override is
			// what forces it into service.
			orphans = append(orphans, orphan{o.Key, "the process has been dead for an hour"})
		case known && m.Liveness == fleet.Dead:
			gone[id] = m.Since // Remember the time, because the pool may forget the member before the timeout.
		case known: // The process is alive. In the remaining cases it is unknown.
		case wasGone && now.Sub(since) > orphanTimeout:
			orphans = append(orphans, orphan{o.Key, "the process has been gone for an hour"})
		case wasGone:
			gone[id] = since
		default:
			gone[id] = now
		}
	}
	r.goneSince = gone
	return orphans
}

// revoke revokes one override. It reports false if the write failed, so that the caller stops for now.
func (r *Orphans) revoke(o orphan) bool {
	_, _, err := r.overrides.Revoke(o.key, override.SystemActor, o.reason, nil)
	switch {
	case errors.Is(err, override.ErrNotFound): // Another server or an operator has already revoked it.
	case err != nil:
		r.throttled.Warn("override for a process that has left could not be removed; trying again",
			"service", o.key.Service, "id", o.key.Endpoint, "err", err)
		return false
	default:
		r.logger.Info("override ended", "service", o.key.Service, "id", o.key.Endpoint, "reason", o.reason)
	}
	return true
}
