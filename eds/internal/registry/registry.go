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

// Defaults for Options. A probe that is lost just before the network heals costs its timeout, which is at its longest
// then, plus the wait for the next tick. With one probe per second, a round of two seconds would be slightly too short.
const (
	DefaultGuard     = 0.5
	DefaultGuardHold = 10 * time.Minute
	DefaultRound     = 3 * time.Second
)

// gossipRecoveryTime is how long gossip needs to find all members again after this server was cut off.
const rejoin = 15 * time.Second

// Options configures how cautious the Registry is about removing endpoints.
type Options struct {
	// Guard is the share of a service's endpoints that may be removed for silence within 30 s. If more stop answering,
	// the guard holds them in service. Zero turns the guard off.
	Guard     float64
	GuardHold time.Duration   // The longest time for which the guard holds endpoints.
	Round     time.Duration   // The time within which every reachable endpoint answers a probe.
	Past      Past            // Endpoint states from before a restart. May be nil.
	Near      zoneaware.Scope // The default scope of zone-aware routing. A service's settings can override it.
	Believe   bool            // Whether to eject endpoints on which the requests of all clients fail.
	Reach     time.Duration   // The maximum age of the requests that a load report covers.
}

// Input holds everything that a decision is based on. Decide retains Members and the values in the other fields, so
// callers must not modify them afterwards.
type Input struct {
	Now       time.Time // Must not be earlier than in the previous call.
	Settled   bool
	Paused    bool   // See Snapshot.Paused.
	Revision  uint64 // The revision of Overrides.
	Members   []*fleet.Member
	Overrides []override.Override // Sorted by key, without duplicates.
	Evidence  map[probe.Key]probe.Evidence
	// FinalEvidence holds the last probe results of lost members that are no longer probed.
	Ended map[probe.Key]probe.Evidence
	// EvidenceRevision changes whenever Evidence or FinalEvidence does. Zero means unknown, and forces a full
	// comparison.
	EvidenceRevision uint64
	Woke             time.Time // When this process last resumed after a pause.

	Reports map[string][]loadstats.Verdict // Clients' verdicts on endpoints, by service, sorted by address.

	// Which service may claim which route. The pointer changes whenever the content does.
	Rights *route.Rights
	Claims []override.Override // The holders of contested routes. See override.Store.Claims.
}

// evidence returns the probe results for the endpoint of m.
func (in *Input) evidence(m *fleet.Member, key probe.Key) probe.Evidence {
	e, probed := in.Evidence[key]
	if !probed && m.Liveness != fleet.Alive {
		return in.Ended[key]
	}
	return e
}

// Registry decides which endpoints get traffic. It is a deterministic state machine: its only clock is Input.Now, and
// it does no I/O. It must be used by one goroutine at a time.
//
// Three mechanisms depend on its state. The guard keeps endpoints in service when most of a service stops answering at
// once. Damping delays the return of an endpoint that flaps. Outlier detection ejects an endpoint on which clients'
// requests fail.
type Registry struct {
	opts Options

	last     *Snapshot          // The most recent Snapshot.
	index    index              // The candidates from which last was built.
	memories map[string]*memory // Guard, damping and outlier state by service. Services without any are absent.

	rights  *route.Rights       // Input.Rights when the routes were last resolved.
	claims  []override.Override // Input.Claims when the routes were last resolved.
	holders []route.Holder      // The parsed form of claims.
	// The first route table, which was resolved from the members remembered from before a restart.
	recalled *route.Table

	before              continued
	isolated            bool
	deafUntil           time.Time // Until this time, no endpoint is removed for silence.
	distrustGossipUntil time.Time // Until this time, a member is not removed on the evidence of gossip only.
}

// New returns an empty Registry.
func New(opts Options) *Registry {
	return &Registry{opts: opts, before: continued{past: opts.Past}, last: &Snapshot{}, index: newIndex(), memories: make(map[string]*memory)}
}

// Confirm records that an operator knows the silent endpoints of a service to be dead. The next Decide removes the
// endpoints that are currently held. Confirm reports whether there are any.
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

// Decide returns the Snapshot for in.Now, and the time at which it must be called again even if nothing changes, or
// zero if there is none.
//
// When a Snapshot removes the endpoint of a member that gossip has forgotten, Decide repeats the decision without that
// member. This keeps the result independent of how often Decide is called.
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

// withForgottenMembers returns the members sorted by ID, plus those that gossip has forgotten but that are still
// served. That happens if their endpoints still answer, or if this server has been isolated for longer than gossip
// remembers dead members.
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

// isSortedByID reports whether members is sorted by ID. It skips pairs that have the same position in prev, which is
// known to be sorted.
func sorted(members, was []*fleet.Member) bool {
	for i := 1; i < len(members); i++ {
		stayed := i < len(was) && members[i] == was[i] && members[i-1] == was[i-1]
		if !stayed && fleet.CompareIDs(members[i-1], members[i]) > 0 {
			return false
		}
	}
	return true
}

// missingMembers returns the members of prev that are not in current. Both must be sorted by ID.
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

// countRemovals records for damping which endpoints this decision removes involuntarily. A contradicted endpoint is not
// counted, because its process is alive. It is only removed by an operator or by another process at its address, and
// that is not flapping.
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

// maxExcludedShare returns the share of a service that damping and outlier detection may keep out of service. It is the
// share that the guard allows to be removed.
func (r *Registry) dampShare() float64 {
	if r.opts.Guard > 0 {
		return r.opts.Guard
	}
	return DefaultGuard
}

// buildService returns the Snapshot's entry for a service. It reuses the previous entry if the candidates are
// unchanged, the service has no state and no warm-up step is due.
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

// evaluate decides which candidates are served and assembles the Service. If m is nil, as it was the last time,
// unchanged candidates are not evaluated again.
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

// decideOutcome decides whether c is served. Damping keeps tracking a forced endpoint, so that its state is correct
// when the override ends.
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

// earliestDeadline tracks the earliest of the times that are added to it, ignoring those that are not after now.
type soonest struct{ now, at time.Time }

func (s *soonest) add(t time.Time) {
	if t.After(s.now) && (s.at.IsZero() || t.Before(s.at)) {
		s.at = t
	}
}
