package override

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// A ramp is a traffic split that shifts requests to a group of endpoints in timed steps, such as 5%, 25% and then 100%.
// Each server walks through the steps on its own, and its progress (its position) is not replicated.
//
// Changes to a running ramp are replicated as two separate control records, so that servers do not overwrite each
// other's changes. One holds the ramp's course: the step and time at which it was last paused or continued. There the
// latest write wins. The other marks a rollback, which is final. Both are stored as tombstones, so they are never
// active and cannot be revoked.

// RampControl is the content of a course or rollback record. It applies to one ramp only, because a later split of the
// same service has a different stamp.
type RampControl struct {
	SplitStamp replica.Stamp `json:"Of"`     // The stamp of the split that the record applies to.
	Course     split.Course  `json:"Course"` // Zero for a rollback.
}

func (o Override) hasRamp() bool { return o.Split != nil && o.Split.Ramp != nil }

// CurrentSplit returns the split with the shares of the step that this server has reached, or nil if o has no split.
func (o Override) CurrentSplit() *split.Split {
	if o.Split == nil {
		return nil
	}
	return o.Split.AtStep(o.Step)
}

// Ramp is an active split with a ramp, together with its control records.
type Ramp struct {
	Override
	Position     split.Position // This server's progress.
	Course       split.Course
	Elapsed      time.Duration // Time since the ramp was created, on the monotonic clock.
	Rollback     *Override     // The rollback record with its actor and reason, or nil.
	CourseChange *Override     // The latest course record, or nil.
}

// Ramp returns a service's active ramp, if it has one.
func (s *Store) Ramp(service string) (Ramp, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r := s.records.Get(Key{Service: service, Endpoint: SplitKey})
	if !r.active || !r.hasRamp() {
		return Ramp{}, false
	}
	return s.buildRamp(r, s.records.Get, s.now()), true
}

// Ramps returns all active ramps.
func (s *Store) Ramps() []Ramp {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var list []Ramp
	for k := range s.ramps {
		list = append(list, s.buildRamp(s.records.Get(k), s.records.Get, s.now()))
	}
	return list
}

func (s *Store) buildRamp(r record, get func(Key) record, now time.Time) Ramp {
	ramp := Ramp{Override: r.Override, Position: r.Position, Elapsed: now.Sub(r.rampStart)}
	if c := get(Key{Service: r.Service, Endpoint: CourseKey}); c.Control != nil && c.Control.SplitStamp == r.Stamp {
		ramp.CourseChange = &c.Override
		ramp.Course = c.Control.Course
	}
	if c := get(Key{Service: r.Service, Endpoint: RollbackKey}); c.Control != nil && c.Control.SplitStamp == r.Stamp {
		ramp.Rollback = &c.Override
	}
	return ramp
}

// SavePosition stores this server's progress in a ramp, unless the course has changed meanwhile. The position is not
// replicated. It takes effect even after replica.ErrUnwritten, because a full disk must not keep traffic on a failing
// version.
func (s *Store) SavePosition(ramp Ramp, p split.Position) error {
	_, err := s.enqueue(&pendingWrite{bestEffort: true, err: errAbandoned, apply: func(b *batch) error {
		current, ok := b.rampOf(ramp.Stamp, ramp.Service)
		undoesRollback := current.Rollback != nil && p.Step != split.RolledBack
		if ok && current.Course == p.Course && !undoesRollback {
			b.setPosition(current, p)
		}
		return nil
	}})
	return err
}

// ControlRamp changes a ramp's course on all servers, or rolls the ramp back permanently. As with SavePosition, the
// change takes effect even after replica.ErrUnwritten.
func (s *Store) ControlRamp(ramp Ramp, rollBack bool, c split.Course, actor, reason string) error {
	k := Key{Service: ramp.Service, Endpoint: CourseKey}
	if rollBack {
		k.Endpoint = RollbackKey
		c = split.Course{}
	}
	_, err := s.enqueue(&pendingWrite{bestEffort: true, err: errAbandoned, apply: func(b *batch) error {
		switch current, ok := b.rampOf(ramp.Stamp, ramp.Service); {
		case !ok:
			return fmt.Errorf("the ramp of service %q: %w", ramp.Service, ErrStale)
		case rollBack && current.Rollback != nil:
			return nil // Another server has already rolled it back.
		}
		_, err := b.create(Override{
			Key:     k,
			Revoked: true,
			Control: &RampControl{SplitStamp: ramp.Stamp, Course: c},
			Actor:   actor,
			Reason:  reason,
		})
		return err
	}})
	return err
}

// rampOf returns the service's active ramp, if its split has the given stamp.
func (b *batch) rampOf(splitStamp replica.Stamp, service string) (Ramp, bool) {
	r := b.get(Key{Service: service, Endpoint: SplitKey})
	if !r.active || !r.hasRamp() || r.Stamp != splitStamp {
		return Ramp{}, false
	}
	return b.store.buildRamp(r, b.get, b.now), true
}

// applyControl moves this server's position as soon as a control record is stored. It ignores other overrides.
func (b *batch) applyControl(control Override) {
	if control.Control == nil {
		return
	}
	if ramp, ok := b.rampOf(control.Control.SplitStamp, control.Service); ok {
		b.setPosition(ramp, ramp.positionAt(ramp.Course.Step))
	}
}

func (b *batch) setPosition(ramp Ramp, to split.Position) {
	r := b.get(ramp.Key)
	if r.Position.Step == to.Step && r.Position.Course == to.Course {
		return
	}
	r.Position = to
	r.Step = to.Step
	b.stage(recordChange{record: r})
}

// positionAt returns the position at the start of a step, or the rolled-back position if r was rolled back.
func (r Ramp) positionAt(step int) split.Position {
	if r.Rollback != nil {
		step = split.RolledBack
	}
	return split.Position{Step: step, Course: r.Course}
}

// initialPosition returns the position at which this server joins the ramp o.
func (b *batch) initialPosition(o Override) split.Position {
	if !o.hasRamp() {
		return split.Position{}
	}
	ramp := b.store.buildRamp(record{Override: o}, b.get, b.now)
	step, _ := o.Split.Ramp.Due(ramp.Course, ramp.Elapsed)
	return ramp.positionAt(step)
}

// controlAction returns the audit action for a control record, or "" for any other override.
func (o Override) controlAction() Action {
	switch {
	case o.Control == nil:
		return ""
	case o.Kind() == KindRollback:
		return RampRolledBack
	case o.Control.Course.Paused:
		return RampPaused
	default:
		return RampContinued
	}
}

// NeedsRefresh reports whether r's control records should be written again before they are purged. Without them, a
// server that joined later would follow the original schedule.
func (r Ramp) NeedsRefresh(now time.Time) bool {
	isRollbackOld := r.Rollback != nil && r.Rollback.NeedsRefresh(now)
	isCourseOld := r.CourseChange != nil && r.CourseChange.NeedsRefresh(now)
	return isRollbackOld || isCourseOld
}

// RefreshRamp writes r's course record again. A ramp that will take no more steps on its own is instead replaced by a
// plain split with its current shares.
func (s *Store) RefreshRamp(r Ramp) error {
	hasStepsLeft := r.Position.Step < len(r.Split.Ramp.Steps)-1
	isRunning := r.Rollback == nil && !r.Course.Paused && hasStepsLeft
	if isRunning {
		// Repeat the course, without rolling the ramp back.
		return s.ControlRamp(r, false, r.Course, r.CourseChange.Actor, r.CourseChange.Reason)
	}
	control := r.CourseChange
	if r.Rollback != nil {
		control = r.Rollback
	}
	_, _, err := s.Edit(Edit{
		Key:    r.Key,
		Actor:  control.Actor,
		Reason: control.Reason,
		Change: func(prev Override, exists bool) (Override, error) {
			if !exists || prev.Stamp != r.Stamp {
				return prev, errSkipped
			}
			o := prev.WithExpiryOf(prev, s.now())
			o.Split = prev.Split.AtStep(r.Position.Step)
			o.Split.Ramp = nil
			o.Since = time.Time{}
			return o, nil
		},
	})
	return err
}
