package reconcile

import (
	"context"
	"log/slog"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/rename"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const renameCheckInterval = time.Second

// Renames moves the overrides of a renamed machine and of its containers to the new name. Every EDS server does this
// independently, because all get the same result.
type Renames struct {
	overrides *override.Store
	logger    *slog.Logger
	throttled *slog.Logger // Rate-limited, for messages that every pass may repeat.
	latest    latest.Value[*registry.Snapshot]

	// Only Run uses the fields below.
	tracker rename.Tracker
	moved   map[rename.Machine]bool // The recent renames whose result has been stored.
}

// NewRenames returns a controller that does nothing until Run is called.
func NewRenames(overrides *override.Store, logger *slog.Logger) *Renames {
	return &Renames{
		overrides: overrides,
		logger:    logger,
		throttled: logthrottle.Logger(logger),
		latest:    latest.New[*registry.Snapshot](),
	}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (r *Renames) Update(snap *registry.Snapshot) { r.latest.Put(snap) }

// Run follows renames until ctx is done.
func (r *Renames) Run(ctx context.Context) {
	watchSnapshots(ctx, r.latest, renameCheckInterval, func(snap *registry.Snapshot, _ bool) { r.advance(snap, time.Now()) })
}

// advance stores the result of each rename that has settled. If that fails, the next call tries again.
func (r *Renames) advance(snap *registry.Snapshot, now time.Time) {
	moved := make(map[rename.Machine]bool)
	for _, m := range r.tracker.Observe(now, snap.Members) {
		isDue := now.Sub(m.At) >= rename.SettleTime
		moved[m] = r.moved[m] || (isDue && r.move(m, snap, now))
	}
	r.moved = moved
}

// move stores the result of a rename in one transaction. If another machine has the old name too, it keeps the overrides.
func (r *Renames) move(m rename.Machine, snap *registry.Snapshot, now time.Time) (isStored bool) {
	edits := r.copies(m, now)
	if m.IsVacated(snap.Members) {
		edits = append(edits, r.cleanup(m, snap, now)...)
	}
	_, revision, err := r.overrides.EditAll(edits, nil)
	if err != nil {
		r.throttled.Warn("overrides could not follow a renamed machine; trying again", "from", m.From, "to", m.To, "err", err)
	} else if revision > 0 {
		r.logger.Info("overrides follow a renamed machine", "from", m.From, "to", m.To)
	}
	return err == nil
}

// copies returns the edits that give the new name the overrides of the old one. The fields that it has already take precedence.
func (r *Renames) copies(m rename.Machine, now time.Time) (edits []override.Edit) {
	active, _ := r.overrides.Active()
	for _, o := range active {
		k, isRenamed := m.Key(o.Key)
		if !isRenamed {
			continue
		}
		edits = append(edits, override.Edit{Key: k, Actor: o.Actor,
			Change: func(was override.Override, exists bool) (override.Override, error) {
				next, hasChanged := rename.Copy(o, k), true
				if exists {
					next, hasChanged = rename.Complete(was, next)
				}
				if !hasChanged {
					return was, override.ErrSkipped
				}
				return next.WithExpiryOf(next, now), nil
			}})
	}
	return edits
}

// cleanup returns the edits that revoke the old name's overrides, and put the new name into pins. An override that a file
// declares stays, because its revocation would make the next apply fail with a conflict. So does a pin that is in doubt, because
// any write would confirm it.
func (r *Renames) cleanup(m rename.Machine, snap *registry.Snapshot, now time.Time) (edits []override.Edit) {
	active, _ := r.overrides.Active()
	for _, o := range active {
		_, hasOldName := m.Key(o.Key)
		pin, isPinned := m.Retag(o)
		svc, _ := snap.Find(o.Service)
		edit := override.Edit{Key: o.Key, IfMatch: func(_, tag string) bool { return tag == o.ETag() }}
		var next override.Override
		switch {
		case hasOldName && o.Owner == "":
			edit.Actor, next = override.SystemActor, override.Override{Revoked: true, Reason: "the machine is now called " + m.To}
		case isPinned && !svc.HasPinInDoubt():
			edit.Actor, next = o.Actor, pin.WithExpiryOf(o, now)
		default:
			continue
		}
		edit.Change = func(override.Override, bool) (override.Override, error) { return next, nil }
		edits = append(edits, edit)
	}
	return edits
}
