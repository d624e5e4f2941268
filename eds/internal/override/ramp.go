package override

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// A ramp shifts traffic to a group of endpoints in timed steps. Changes to a running ramp are replicated as two
// separate records, so that servers do not overwrite each other's changes. One holds the ramp's course (paused or
// continued), where the latest write wins. The other marks a rollback, which is final. Both are stored as tombstones,
// so they are never active and cannot be revoked.

// RampControl is the content of a course or rollback record. It applies to one ramp only, because a later split of the
// same service has a different stamp.
type Control struct {
	Of     replica.Stamp `json:"Of"`     // The stamp of the split that the record applies to.
	Course split.Course  `json:"Course"` // Zero for a rollback.
}

func (o Override) ramps() bool { return o.Split != nil && o.Split.Ramp != nil }

// CurrentSplit returns the split with the shares of the step that this server has reached, or nil if o has no split.
func (o Override) Shares() *split.Split {
	if o.Split == nil {
		return nil
	}
	return o.Split.At(o.Step)
}

// Ramp is an active split with a ramp, together with its control records.
type Ramp struct {
	Override
	Position split.Position // This server's progress.
	Course   split.Course
	Elapsed  time.Duration // Time since the ramp was created, on the monotonic clock.
	Back     *Override     // The rollback record with its actor and reason, or nil.
	Changed  *Override     // The latest course record, or nil.
}

// Ramp returns a service's active ramp, if it has one.
func (s *Store) Ramp(service string) (Ramp, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r := s.all[Key{Service: service, Endpoint: Split}]
	if !r.inForce || !r.ramps() {
		return Ramp{}, false
	}
	return s.ramp(r, func(k Key) record { return s.all[k] }, s.now()), true
}

// Ramps returns all active ramps.
func (s *Store) Ramps() []Ramp {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var list []Ramp
	for k := range s.ramps {
		list = append(list, s.ramp(s.all[k], func(k Key) record { return s.all[k] }, s.now()))
	}
	return list
}

func (s *Store) ramp(r record, get func(Key) record, now time.Time) Ramp {
	ramp := Ramp{Override: r.Override, Position: r.Position, Elapsed: now.Sub(r.began)}
	if c := get(Key{Service: r.Service, Endpoint: Course}); c.Control != nil && c.Control.Of == r.Stamp {
		ramp.Changed, ramp.Course = &c.Override, c.Control.Course
	}
	if c := get(Key{Service: r.Service, Endpoint: Back}); c.Control != nil && c.Control.Of == r.Stamp {
		ramp.Back = &c.Override
	}
	return ramp
}

// SavePosition stores this server's progress in a ramp, unless the course has changed meanwhile. The position is not
// replicated. It takes effect even after replica.ErrUnwritten, because a full disk must not keep traffic on a failing
// version.
func (s *Store) Reached(of Ramp, p split.Position) error {
	_, err := s.enqueue(&write{heard: true, err: errAbandoned, apply: func(b *batch) error {
		if now, ok := b.rampOf(of.Stamp, of.Service); ok && now.Course == p.Course && (now.Back == nil || p.Step == split.Back) {
			b.move(now, p)
		}
		return nil
	}})
	return err
}

// ControlRamp changes a ramp's course on all servers, or rolls the ramp back permanently. As with SavePosition, the
// change takes effect even after replica.ErrUnwritten.
func (s *Store) Steer(of Ramp, back bool, c split.Course, actor, reason string) error {
	k := Key{Service: of.Service, Endpoint: Course}
	if back {
		k.Endpoint, c = Back, split.Course{}
	}
	_, err := s.enqueue(&write{heard: true, err: errAbandoned, apply: func(b *batch) error {
		switch now, ok := b.rampOf(of.Stamp, of.Service); {
		case !ok:
			return fmt.Errorf("the ramp of service %q: %w", of.Service, ErrStale)
		case back && now.Back != nil:
			return nil // Another server has already rolled it back.
		}
		_, err := b.create(Override{Key: k, Revoked: true, Control: &Control{Of: of.Stamp, Course: c}, Actor: actor, Reason: reason})
		return err
	}})
	return err
}

// rampOf returns the service's active ramp, if its split has the given stamp.
func (b *batch) rampOf(split replica.Stamp, service string) (Ramp, bool) {
	r := b.get(Key{Service: service, Endpoint: Split})
	if !r.inForce || !r.ramps() || r.Stamp != split {
		return Ramp{}, false
	}
	return b.store.ramp(r, b.get, b.now), true
}

// applyControl moves this server's position as soon as a control record is stored. It ignores other overrides.
func (b *batch) follow(by Override) {
	if by.Control == nil {
		return
	}
	if ramp, ok := b.rampOf(by.Control.Of, by.Service); ok {
		b.move(ramp, ramp.start(ramp.Course.Step))
	}
}

func (b *batch) move(ramp Ramp, to split.Position) {
	r := b.get(ramp.Key)
	if r.Position.Step == to.Step && r.Position.Course == to.Course {
		return
	}
	r.Position, r.Step = to, to.Step
	b.put(put{record: r})
}

// positionAt returns the position at the start of a step, or the rolled-back position if r was rolled back.
func (r Ramp) start(step int) split.Position {
	if r.Back != nil {
		step = split.Back
	}
	return split.Position{Step: step, Course: r.Course}
}

// initialPosition returns the position at which this server joins the ramp o.
func (b *batch) position(o Override) split.Position {
	if !o.ramps() {
		return split.Position{}
	}
	ramp := b.store.ramp(record{Override: o}, b.get, b.now)
	step, _ := o.Split.Ramp.Due(ramp.Course, ramp.Elapsed)
	return ramp.start(step)
}

// controlAction returns the audit action for a control record, or "" for any other override.
func (o Override) steered() Action {
	switch {
	case o.Control == nil:
		return ""
	case o.Kind() == OfBack:
		return RampBack
	case o.Control.Course.Paused:
		return RampPaused
	default:
		return RampContinued
	}
}

// NeedsRefresh reports whether r's control records should be written again before they are purged. Without them, a
// server that joined later would follow the original schedule.
func (r Ramp) Aged(now time.Time) bool {
	return r.Back != nil && r.Back.Aged(now) || r.Changed != nil && r.Changed.Aged(now)
}

// RefreshRamp writes r's course record again. A ramp that will take no more steps on its own is instead replaced by a
// plain split with its current shares.
func (s *Store) Record(r Ramp) error {
	if last := len(r.Split.Ramp.Steps) - 1; r.Back == nil && !r.Course.Paused && r.Position.Step < last {
		return s.Steer(r, false, r.Course, r.Changed.Actor, r.Changed.Reason)
	}
	by := r.Changed
	if r.Back != nil {
		by = r.Back
	}
	_, _, err := s.Edit(Edit{Key: r.Key, Actor: by.Actor, Reason: by.Reason, Change: func(was Override, exists bool) (Override, error) {
		if !exists || was.Stamp != r.Stamp {
			return was, ErrUnchanged
		}
		o := was.Keep(was, s.now())
		o.Split = was.Split.At(r.Position.Step)
		o.Split.Ramp, o.Since = nil, time.Time{}
		return o, nil
	}})
	return err
}
