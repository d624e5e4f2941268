package registry

import (
	"cmp"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// The defaults of Options. A probe that is lost just before the network heals
// costs its time-out, which is longest then, and the wait for the next tick: with
// probes each second, a round of two would be too short by a little.
const (
	DefaultGuard     = 0.5
	DefaultGuardHold = 10 * time.Minute
	DefaultRound     = 3 * time.Second
)

// rejoin is how long gossip takes to see all members again after this server could not.
const rejoin = 15 * time.Second

// Options says when the registry refuses to believe.
type Options struct {
	// Guard is the share of a service's endpoints that may go by silence within
	// 30 s; more than that are held. 0 turns the guard off.
	Guard     float64
	GuardHold time.Duration   // the longest that the guard holds
	Round     time.Duration   // in which every endpoint that can be heard is heard
	Past      Past            // from before a restart; nil for none
	Near      zoneaware.Scope // which endpoints clients prefer, unless an operator says otherwise for a service
	Believe   bool            // take out endpoints on which the requests of all clients fail
	Reach     time.Duration   // how long ago the requests were that clients speak of, at most
}

// Input is what Decide decides from. Decide keeps Members, and the values in the
// rest: callers must not modify them afterwards.
type Input struct {
	Now       time.Time // never before that of the last call
	Settled   bool
	Paused    bool   // see Snapshot
	Revision  uint64 // of Overrides
	Members   []*fleet.Member
	Overrides []override.Override // sorted by key, each key once
	Evidence  map[probe.Key]probe.Evidence
	// Ended is what was proven of lost members that are no longer probed.
	Ended map[probe.Key]probe.Evidence
	// EvidenceRevision is another one after each change of Evidence or Ended; 0 says that
	// it is not known.
	EvidenceRevision uint64
	Woke             time.Time // when this process last came back from a pause

	Reports map[string][]loadstats.Verdict // what clients say of endpoints, by service and then address

	Rights *route.Rights       // another one when something about it has changed
	Claims []override.Override // who has contested routes; see override.Store.Claims
}

// evidence returns what probes say about the endpoint of m.
func (in *Input) evidence(m *fleet.Member, key probe.Key) probe.Evidence {
	e, probed := in.Evidence[key]
	if !probed && m.Liveness != fleet.Alive {
		return in.Ended[key]
	}
	return e
}

// Registry decides which endpoints serve. It is a deterministic machine: its only
// clock is Input.Now, and it does no I/O. One goroutine owns it.
type Registry struct {
	opts Options

	last     *Snapshot          // the last one
	index    index              // what the last one was made from
	memories map[string]*memory // of the services of which more than that matters

	rights   *route.Rights       // that the last routes were decided by
	claims   []override.Override // likewise
	holders  []route.Holder      // made of claims
	recalled *route.Table        // the first one: of members from before a restart

	before              continued
	isolated            bool
	deafUntil           time.Time // until then what is not heard is held
	distrustGossipUntil time.Time // until then a member that only gossip calls dead is not removed
}

// New returns a Registry that has seen nothing.
func New(opts Options) *Registry {
	return &Registry{opts: opts, before: continued{past: opts.Past}, last: &Snapshot{}, index: newIndex(), memories: make(map[string]*memory)}
}

// Confirm says that an operator knows the silent endpoints of a service to be dead:
// those that are held now go at the next Decide. It reports whether there are any.
func (r *Registry) Confirm(service string) bool {
	m := r.memories[service]
	if m == nil {
		return false
	}
	silents := make(map[probe.Key]*silent, len(m.silents))
	for key, s := range m.silents {
		silents[key] = new(*s)
	}
	m.silents = silents
	return m.guard.confirm(silents)
}

// Decide makes the Snapshot for this moment, and says when it is to be called
// again even if nothing changes; zero for never. A member that gossip has forgotten is
// dropped with the Snapshot that removes it: the rest is decided without it, so that
// nothing depends on how often Decide is called.
func (r *Registry) Decide(in Input) (*Snapshot, time.Time) {
	snap, due := r.decide(in)
	for len(snap.Members) > len(in.Members) && len(r.keepServed(in.Members)) < len(snap.Members) {
		snap, due = r.decide(in)
	}
	return snap, due
}

func (r *Registry) decide(in Input) (*Snapshot, time.Time) {
	snap := &Snapshot{Settled: in.Settled, Paused: in.Paused, Revision: in.Revision, Members: r.keepServed(in.Members)}
	if in.Settled && r.before.settled.IsZero() {
		r.before.settled = in.Now
	}
	r.index.update(&in, snap.Members, r.before)
	services := r.index.sorted
	for _, c := range services {
		r.findSilent(c)
	}
	r.listen(in, services)
	snap.Isolated = r.isolated
	due := soonest{now: in.Now}
	snap.Services = make([]Service, 0, len(services))
	for _, c := range services {
		r.hold(in.Now, c, &due)
		r.countRemovals(in.Now, c)
		snap.Services = append(snap.Services, r.serve(&in, c, &due))
	}
	snap.Routes = r.routes(&in)
	r.last = snap
	r.forget(in.Now)
	return snap, due.at
}

// keepServed sorts the members, and adds those that gossip gave up so long ago
// that it has forgotten them, but that are still served: because they answer, or
// because this server has heard no endpoint for longer than gossip remembers.
func (r *Registry) keepServed(members []*fleet.Member) []*fleet.Member {
	if !sorted(members, r.last.Members) {
		members = slices.Clone(members)
		fleet.SortMembers(members)
	}
	forgotten := slices.DeleteFunc(missing(r.last.Members, members), func(m *fleet.Member) bool {
		h, _ := r.last.endpoint(m.Service, probe.KeyOf(m))
		return m.Liveness != fleet.Dead || !h.Served
	})
	if len(forgotten) > 0 {
		members = slices.Concat(members, forgotten)
		fleet.SortMembers(members)
	}
	return members
}

// sorted reports whether members are by id. Those that stand where they stood in was,
// which is sorted, are not looked at.
func sorted(members, was []*fleet.Member) bool {
	for i := 1; i < len(members); i++ {
		stayed := i < len(was) && members[i] == was[i] && members[i-1] == was[i-1]
		if !stayed && fleet.CompareIDs(members[i-1], members[i]) > 0 {
			return false
		}
	}
	return true
}

// missing returns those of was that are not among now; both are by id.
func missing(was, now []*fleet.Member) (gone []*fleet.Member) {
	for _, m := range was {
		for len(now) > 0 && fleet.CompareIDs(now[0], m) < 0 {
			now = now[1:]
		}
		if len(now) > 0 && fleet.CompareIDs(now[0], m) == 0 {
			now = now[1:]
		} else {
			gone = append(gone, m)
		}
	}
	return gone
}

// countRemovals reports to damping which endpoints are removed now without having asked. One that is alive by a fresh
// answer does not flap: another process at its address, or an operator, takes it out.
func (r *Registry) countRemovals(now time.Time, c *candidates) {
	if c.bad == 0 {
		return
	}
	for _, cand := range c.ranked {
		if !cand.proposal.reason.against() || cand.proposal.reason == contradicted || cand.silent.isHeld() || cand.forced || cand.yields() && cand.superseded {
			continue
		}
		if was, _ := r.last.endpoint(c.name, cand.key); was.Served {
			r.memory(c.name).damped.removed(now, was.Addr)
		}
	}
}

// dampShare is which part of a service damping may keep waiting: what the guard allows to
// go.
func (r *Registry) dampShare() float64 {
	if r.opts.Guard > 0 {
		return r.opts.Guard
	}
	return DefaultGuard
}

// serve puts together what is shown of a service, and what of it is served. It is
// what it was where neither the candidates nor a memory ask for something else.
func (r *Registry) serve(in *Input, c *candidates, due *soonest) Service {
	now := in.Now
	if m := r.memories[c.name]; m != nil {
		m.damped.spare(now, c, r.dampShare())
	}
	r.doubt(in, c, due)
	m := r.memories[c.name]
	if c.changed || !c.plain || m != nil || !c.warmer.IsZero() && !now.Before(c.warmer) {
		c.shown = c.decide(now, m, due, r.opts.Near)
		c.changed, c.plain = false, m == nil
	}
	due.add(c.warmer)
	return c.shown
}

// decide judges each candidate. What is remembered of the service may be nil: those
// that were judged without, and have not changed, are not judged again.
func (c *candidates) decide(now time.Time, m *memory, due *soonest, scope zoneaware.Scope) Service {
	s := Service{Name: c.name, Mode: c.mode, List: c.list, Protocol: c.protocol()}
	s.configure(c.rulings.settings)
	var kept Guard
	served := false
	c.trying = false
	for i := range c.ranked {
		cand := &c.ranked[i]
		if m != nil || !c.plain || !cand.judged {
			o := cand.judge(now, m, due)
			cand.judged = true
			cand.show(o)
			if o.held {
				kept.count(cand.candidate)
			}
		}
		served, c.trying = served || cand.served, c.trying || cand.light
	}
	c.serving = served
	s.Split, s.Doubts = c.weigh(now, cmp.Or(s.Near, scope)), c.doubts(m)
	withheld := false
	if !served {
		if last, out := c.last(); last != nil {
			s.Last, s.Out, withheld = last.endpoint, out, last.withheld()
		}
	}
	s.Endpoints, s.Departed = c.visible(!served && !withheld)
	if m != nil && m.guard.on {
		kept.Since, kept.Until = m.guard.since, m.guard.until
	}
	if m != nil && (m.guard.on || kept.Contradicted > 0) {
		s.Guard = &kept
	}
	return s
}

// judge says whether c is served. Damping continues to count for one that is forced,
// for the time when it is no longer forced.
func (c *candidate) judge(now time.Time, m *memory, due *soonest) outcome {
	if c.outranked {
		return outcome{}
	}
	o := outcome{served: true}
	switch {
	case c.proposal.reason == none && m != nil:
		if !c.unasked() {
			o = m.damped.apply(now, c.key.Addr, due)
		}
		if d := m.doubtOf(c.key); o.served && d.phase != cleared {
			o = d.outcome()
		}
	case c.proposal.reason != none:
		held := c.silent.isHeld()
		o = outcome{served: held, held: held}
		if m != nil {
			m.damped.bad(c.key.Addr)
		}
	}
	if c.forced {
		return outcome{served: true, lying: o.lying, since: o.since}
	}
	return o
}

// soonest keeps the earliest of the moments after now that are added to it.
type soonest struct{ now, at time.Time }

func (s *soonest) add(t time.Time) {
	if t.After(s.now) && (s.at.IsZero() || t.Before(s.at)) {
		s.at = t
	}
}
