package override

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// What changes a ramp is shared beside its override, so that no server overwrites what another one
// has just said: its course, of which the latest counts, and that it was taken back, which is final.
// Both are tombstones: they are never in force, and cannot be revoked.

// Control is about one ramp: a later split of the service has another stamp.
type Control struct {
	Of     replica.Stamp `json:"Of"`     // of the split
	Course split.Course  `json:"Course"` // zero where it is taken back
}

func (o Override) ramps() bool { return o.Split != nil && o.Split.Ramp != nil }

// Shares returns the split as it is now at this server.
func (o Override) Shares() *split.Split {
	if o.Split == nil {
		return nil
	}
	return o.Split.At(o.Step)
}

// Ramp is a ramp in force.
type Ramp struct {
	Override
	Position split.Position // of this server
	Course   split.Course
	Elapsed  time.Duration // since it was made, whatever the wall clock did
	Back     *Override     // who has taken it back, and why; nil if it was not
	Changed  *Override     // who has changed its course last; nil for no one
}

// Ramp returns the ramp of a service, if it has one in force.
func (s *Store) Ramp(service string) (Ramp, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r := s.all[Key{Service: service, Endpoint: Split}]
	if !r.inForce || !r.ramps() {
		return Ramp{}, false
	}
	return s.ramp(r, func(k Key) record { return s.all[k] }, s.now()), true
}

// Ramps returns all ramps in force.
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

// Reached stores how far this server has taken a ramp, unless its course has changed meanwhile. Other
// servers do not receive it. After ErrUnwritten it counts, too: a full disk must not keep requests at what fails.
func (s *Store) Reached(of Ramp, p split.Position) error {
	_, err := s.enqueue(&write{heard: true, err: errAbandoned, apply: func(b *batch) error {
		if now, ok := b.rampOf(of.Stamp, of.Service); ok && now.Course == p.Course && (now.Back == nil || p.Step == split.Back) {
			b.move(now, p)
		}
		return nil
	}})
	return err
}

// Steer changes the course of a ramp at all servers, or takes it back for good. ErrUnwritten is as
// with Reached.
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
			return nil // another server was first
		}
		_, err := b.create(Override{Key: k, Revoked: true, Control: &Control{Of: of.Stamp, Course: c}, Actor: actor, Reason: reason})
		return err
	}})
	return err
}

// rampOf returns the ramp that a split with this stamp is, if it is in force.
func (b *batch) rampOf(split replica.Stamp, service string) (Ramp, bool) {
	r := b.get(Key{Service: service, Endpoint: Split})
	if !r.inForce || !r.ramps() || r.Stamp != split {
		return Ramp{}, false
	}
	return b.store.ramp(r, b.get, b.now), true
}

// follow has this server follow a change of a ramp's course at once.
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

// start is where a server is that begins with a step, unless the ramp was taken back.
func (r Ramp) start(step int) split.Position {
	if r.Back != nil {
		step = split.Back
	}
	return split.Position{Step: step, Course: r.Course}
}

// position is where a server begins that receives the ramp o.
func (b *batch) position(o Override) split.Position {
	if !o.ramps() {
		return split.Position{}
	}
	ramp := b.store.ramp(record{Override: o}, b.get, b.now)
	step, _ := o.Split.Ramp.Due(ramp.Course, ramp.Elapsed)
	return ramp.start(step)
}

// steered returns what a Control does, for the audit; "" for another override.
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

// Aged reports whether what changed the course of r is to be recorded again, long before it is forgotten:
// a server that joins after that would follow the time alone.
func (r Ramp) Aged(now time.Time) bool {
	return r.Back != nil && r.Back.Aged(now) || r.Changed != nil && r.Changed.Aged(now)
}

// Record does so. A ramp that takes no further step by itself becomes a split with its present shares.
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
