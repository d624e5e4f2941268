// Package reconcile has the background loops with which an EDS server keeps overrides up to date. Ramps advances ramps,
// which shift traffic to a group of endpoints in timed steps. Orphans revokes the overrides of processes that are gone.
// Claims records who holds contested routes.
//
// A ramp has no leader. Its schedule is in the override, and each EDS server tracks its own position. Pauses and
// rollbacks are replicated as separate records (see ramp.go in package override).
package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// rampInterval is how often ramps are checked when nothing changes, and therefore the longest that a step is delayed.
const rampsEvery = 200 * time.Millisecond

// RampsOptions are the dependencies of Ramps.
type RampsOptions struct {
	Overrides *override.Store
	// Returns how many of this server's clients are up to date.
	Rollout func(service string) ledger.Rollout
	// Returns a nil list if no client has rejected an update since revision known.
	Clients func(known uint64) (list []ledger.Client, revision uint64)
	// Reports whether all other EDS servers respond.
	Met    func() bool
	Ended  func(service string, now time.Time) map[netip.AddrPort]loadstats.Ended
	Logger *slog.Logger
}

// Ramps advances all ramps at this server, and pauses or rolls back those that run into trouble. Every EDS server does
// this independently, following the schedule in the override.
type Ramps struct {
	RampsOptions
	again  *slog.Logger // Rate-limited, for messages that every pass may repeat.
	latest latest.Value[*registry.Snapshot]

	// Only Run uses the fields below.
	clients   []ledger.Client
	revision  uint64
	positions map[replica.Stamp]split.Position // Includes the parts of each position that are not persisted.
	counted   map[replica.Stamp]counted
}

// NewRamps returns a Ramps. It does nothing until Run is called.
func NewRamps(opts RampsOptions) *Ramps {
	return &Ramps{
		RampsOptions: opts, again: logthrottle.Logger(opts.Logger), latest: latest.New[*registry.Snapshot](),
		positions: make(map[replica.Stamp]split.Position), counted: make(map[replica.Stamp]counted),
	}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (r *Ramps) Update(snap *registry.Snapshot) { r.latest.Put(snap) }

// Run advances ramps until ctx is done. It also checks them after every Snapshot, because an endpoint that gets traffic
// may have died. It takes no step before gossip has settled or while this server may be partitioned.
func (r *Ramps) Run(ctx context.Context) {
	snap := &registry.Snapshot{}
	tick := time.NewTicker(rampsEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap = <-r.latest:
		case <-tick.C:
		}
		if snap.Settled {
			r.look(snap)
		}
	}
}

func (r *Ramps) look(snap *registry.Snapshot) {
	before := r.positions
	maps.DeleteFunc(r.counted, func(ramp replica.Stamp, _ counted) bool { _, known := before[ramp]; return !known })
	r.positions = make(map[replica.Stamp]split.Position)
	for _, ramp := range r.Overrides.Ramps() {
		at, known := before[ramp.Stamp]
		if !known {
			at = ramp.Position
		}
		r.positions[ramp.Stamp] = r.next(snap, ramp, at)
		if !ramp.NeedsRefresh(time.Now()) {
			continue
		}
		if err := r.Overrides.RefreshRamp(ramp); err != nil {
			r.again.Warn("the course of a ramp could not be recorded again; trying again", "service", ramp.Service, "err", err)
		}
	}
}

// advance runs one ramp's state machine, stores the outcome and returns the new position.
func (r *Ramps) next(snap *registry.Snapshot, ramp override.Ramp, at split.Position) split.Position {
	now := split.Observation{
		Elapsed: ramp.Elapsed, Course: ramp.Course, RolledBack: ramp.Rollback != nil,
		Acked:          func() bool { all := r.Rollout(ramp.Service); return all.Have == all.Of },
		PeersReachable: func() bool { return !snap.Isolated && r.Met() },
	}
	if at.Step != split.RolledBack && !now.RolledBack {
		now.AbortReason = r.trouble(snap, ramp)
	}
	next, order, why := at.Next(ramp.Split.Ramp, now)
	if next.Step != at.Step || next.Course != at.Course {
		if err := r.unwritten(ramp, r.Overrides.SavePosition(ramp, next)); err != nil {
			r.again.Warn("a step of a ramp could not be stored; trying again", "service", ramp.Service, "err", err)
			return at
		}
		r.told(ramp, next)
	}
	var err error
	switch order {
	case split.Pause:
		err = r.Overrides.ControlRamp(ramp, false, split.Course{Step: next.Step, At: ramp.Elapsed, Paused: true}, override.SystemActor, why)
	case split.RollBack:
		err = r.Overrides.ControlRamp(ramp, true, split.Course{}, override.SystemActor, why)
	case split.None:
		return next
	}
	if err = r.unwritten(ramp, err); err != nil {
		r.again.Warn("a ramp could not be stopped at the other EDS servers; trying again", "service", ramp.Service, "err", err)
		return at
	}
	if order == split.RollBack {
		r.Logger.Warn("ramp taken back", "service", ramp.Service, "reason", why)
	} else {
		r.Logger.Warn("ramp paused", "service", ramp.Service, "reason", why, "continue", "rollcall ramp go "+ramp.Service)
	}
	return next
}

// ignoreDiskError logs replica.ErrUnwritten and returns nil for it, because the change has still taken effect. It
// returns any other error.
func (r *Ramps) unwritten(ramp override.Ramp, err error) error {
	if !errors.Is(err, replica.ErrUnwritten) {
		return err
	}
	r.again.Warn("how far a ramp is cannot be written: look at the disk of --data-dir", "service", ramp.Service, "err", err)
	return nil
}

func (r *Ramps) told(ramp override.Ramp, next split.Position) {
	if next.Step == split.RolledBack {
		r.again.Info("the new group of a ramp has no requests any more", "service", ramp.Service)
		return
	}
	s := ramp.Split.AtStep(next.Step)
	r.Logger.Info("ramp has another step", "service", ramp.Service, "group", s.GroupName(0), "share", s.Groups[0].Share, "step", next.Step+1, "of", len(ramp.Split.Ramp.Steps))
}

// abortReason returns why a ramp must be rolled back, or "" if none of its abort conditions is met.
func (r *Ramps) trouble(snap *registry.Snapshot, ramp override.Ramp) string {
	s, _ := snap.Find(ramp.Service)
	made := time.Now().Add(-ramp.Elapsed)
	for _, on := range ramp.Split.Ramp.AbortOn {
		said := ""
		switch on {
		case split.AbortGuard:
			if s.Guard != nil {
				said = "the guard keeps endpoints in service"
			}
		case split.AbortEndpoint:
			said = failing(s, ramp.Split, made)
		case split.AbortNACK:
			said = r.refused(ramp.Service, made)
		case split.AbortErrors:
			said = r.errors(s, ramp)
		}
		if said != "" {
			return said
		}
	}
	return ""
}

// checkEndpoints describes an endpoint of the ramped group that has gone down since the ramp was created, or returns
// "".
func failing(s registry.Service, by *split.Split, made time.Time) string {
	for h := range s.Each() {
		if h.IsDown() && h.State != registry.StateDamped && h.Since.After(made) && by.GroupOf(by.TagValue(&h.Endpoint)) == 0 {
			return fmt.Sprintf("endpoint %s is %s", h.Addr, h.State)
		}
	}
	return ""
}

// checkNACKs describes a client that has rejected an update of the service since the ramp was created, or returns "".
func (r *Ramps) refused(service string, made time.Time) string {
	if list, revision := r.Clients(r.revision); revision != r.revision {
		r.clients, r.revision = list, revision
	}
	for _, c := range r.clients {
		if c.NACK != nil && c.NACK.At.After(made) && slices.ContainsFunc(c.Services, func(p ledger.Progress) bool { return p.Name == service && p.Sent != p.Acked }) {
			return fmt.Sprintf("client %q refuses an update", c.Node)
		}
	}
	return ""
}
