package registry

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// candidate is one endpoint with what its own facts ask for.
type candidate struct {
	key      probe.Key
	of       *candidates
	shown    *Endpoint      // before rules are applied, and as if it were served: most Snapshots have this very one
	own      *ruling        // of operators about it; nil for none
	rules    *ruling        // the one that counts: a manual endpoint has also that of the member at its address
	routes   []fleet.Route  // that its member claims, as far as they are counted
	protocol string         // that its member announces
	evidence probe.Evidence // that proposal was made of
	proposal proposal
	well     time.Time // since when requests to it succeed again; zero: they never failed

	alive    bool // gossip says so
	onBehalf bool // another process than the endpoint's registered it
	declines bool // its member says that the endpoint is not to be served
	ended    bool // evidence is of probes that have ended
	stale    bool // its facts have changed, another candidate takes its place

	// Of the service as a whole, by the last ranking.
	outranked  bool // it has no say: an operator keeps it out, or it is superseded
	forced     bool // an operator has it served whatever happens
	superseded bool // by another process at its address

	silent *silent // nil when it is not silent

	// witness is the member at the address of a manual endpoint that is not probed; nil
	// where there is none.
	witness *candidate
}

// contender is a candidate for an address, at its place among the others, with what came of it.
type contender struct {
	*candidate
	endpoint *Endpoint // what came of it; nil before it was judged
	judged   bool      // endpoint holds for as long as nothing is remembered of the service
	group    int       // of the service's split

	// Of endpoint, so that a list of thousands need not be fetched from memory.
	served, hidden bool
	light          bool // it gets few requests, since it is on trial
}

// candidates are all that could be served under one name. They stay from one
// Snapshot to the next, so that a Snapshot costs what changed.
type candidates struct {
	name   string
	mode   override.Mode
	list   *override.Override // the manual list, without its endpoints; nil with override.Auto
	manual []*candidate
	fresh  []*candidate  // that are not ranked yet
	stale  []*candidate  // that are still ranked
	ranked []contender   // by address, the best of each first
	by     override.Mode // that they are ranked by
	bad    int           // how many would be removed although they did not leave
	routed routed

	rulings rulings // of operators, for single endpoints

	changed bool      // since the last Snapshot
	plain   bool      // shown is of the candidates alone, without a memory
	weighed bool      // shown has other weights than the endpoints' own
	trying  bool      // some endpoint is on trial, with few requests
	warmer  time.Time // when these change next; zero for never
	shown   Service   // as of the last Snapshot
	serving bool      // an endpoint is in service
}

// reach is how much of a service this server reaches, but for what hangs.
type reach int

const (
	nothing reach = iota // nothing speaks for any endpoint
	unheard              // some may serve, but none has answered its last probe
	heard                // some endpoint answers, or is served without being asked
)

func (c *candidates) reach() (r reach) {
	for _, cand := range c.ranked {
		w := &cand.proposal
		switch {
		case w.reason != none || cand.outranked:
		case w.heard || cand.unasked() || cand.evidence.Unable:
			return heard
		default:
			r = unheard
		}
	}
	return r
}

// few is how many candidates are given their places one by one.
const few = 16

// keep makes ranked of what is not stale and what is new, and gives each candidate its
// ruling.
func (c *candidates) keep(overrides []override.Override, selected []selection) {
	ruled := c.rulings.update(overrides)
	if !slices.EqualFunc(c.rulings.selected, selected, selection.same) {
		c.rulings.selected, ruled = selected, true
	}
	for _, cand := range c.fresh {
		cand.own = c.rulings.of(cand)
		c.count(cand, 1)
	}
	for _, cand := range c.stale {
		c.count(cand, -1)
	}
	all := ruled || c.mode != c.by
	if len(c.fresh)+len(c.stale) <= few {
		c.replace()
	} else {
		c.sort()
		all = true
	}
	if ruled {
		for i := range c.ranked {
			c.ranked[i].own = c.rulings.of(c.ranked[i].candidate)
		}
	}
	if all {
		c.rank(0, len(c.ranked))
	}
	c.fresh, c.stale, c.by = nil, nil, c.mode
}

func (c *candidates) count(cand *candidate, n int) {
	c.routed.count(cand, n)
	if cand.proposal.reason.against() {
		c.bad += n
	}
}

// replace takes the stale ones from their places and gives the fresh ones theirs.
func (c *candidates) replace() {
	for _, cand := range c.stale {
		i, _ := c.search(cand)
		for c.ranked[i].candidate != cand {
			i++
		}
		c.ranked = slices.Delete(c.ranked, i, i+1)
		c.rank(i-1, i+1)
	}
	for _, cand := range c.fresh {
		i, _ := c.search(cand)
		c.ranked = slices.Insert(c.ranked, i, contender{candidate: cand})
		c.rank(i-1, i+2)
	}
}

// search finds the place of cand.
func (c *candidates) search(cand *candidate) (int, bool) {
	return slices.BinarySearchFunc(c.ranked, cand, func(c contender, cand *candidate) int { return compareContenders(c.candidate, cand) })
}

// sort does what replace does where many have changed.
func (c *candidates) sort() {
	c.ranked = slices.DeleteFunc(c.ranked, func(c contender) bool { return c.candidate.stale })
	for _, cand := range c.fresh {
		c.ranked = append(c.ranked, contender{candidate: cand})
	}
	slices.SortFunc(c.ranked, func(a, b contender) int { return compareContenders(a.candidate, b.candidate) })
}

func memberCandidate(m *fleet.Member, key probe.Key, e probe.Evidence) *candidate {
	w := proposalOf(m, e)
	shown := &Endpoint{Endpoint: m.Endpoint, ID: key.ID, Source: Gossip, State: w.state, Served: true, Since: w.since, Started: m.Started, basis: w.basis}
	return &candidate{
		key: key, alive: m.Liveness == fleet.Alive, evidence: e, proposal: w, shown: shown,
		routes: m.Routes, protocol: m.Protocol, onBehalf: m.Probe.OnBehalf, declines: m.Endpoint.Health != fleet.Healthy,
	}
}

// manualCandidate is served without a question unless the operator wants it probed.
func manualCandidate(since time.Time, h *override.Endpoint, evidence map[probe.Key]probe.Evidence) *candidate {
	c := &candidate{key: probe.Key{Addr: h.Addr}, proposal: proposal{state: StateUnprobed}}
	if h.Probe {
		c.evidence = evidence[c.key]
		c.proposal = probed(c.evidence)
	}
	if since.After(c.proposal.since) {
		c.proposal.since = since
	}
	c.shown = &Endpoint{Endpoint: h.Endpoint, Source: Manual, Probe: h.Probe, State: c.proposal.state, Served: true, Since: c.proposal.since}
	return c
}

// health is the state of c by its own facts.
func (c *candidate) health() string {
	if c.witness != nil {
		return c.witness.shown.State
	}
	return c.shown.State
}

// unasked reports whether an operator wants c served whatever happens to it.
func (c *candidate) unasked() bool { return c.shown.Source == Manual && !c.shown.Probe }

// rank brings together the contenders for each address, of which the first counts, and
// notes who is outranked, for those from one place to before another: it depends on
// their neighbours. An override for an endpoint comes before the manual list.
func (c *candidates) rank(from, to int) {
	for i := max(from, 0); i < min(to, len(c.ranked)); i++ {
		cand := &c.ranked[i]
		second := i > 0 && c.ranked[i-1].key.Addr == cand.key.Addr
		cand.superseded = second && c.ranked[i-1].shown.Source == Gossip
		rules, witness := cand.own, (*candidate)(nil)
		if cand.shown.Source == Manual && i+1 < len(c.ranked) && c.ranked[i+1].key.Addr == cand.key.Addr {
			if own := c.ranked[i+1].own; own.sets() || !rules.sets() {
				rules = own // a ruling for the process counts for its address in the list, too
			}
			if cand.unasked() {
				witness = c.ranked[i+1].candidate
			}
		}
		if cand.rules != rules || cand.witness != witness {
			cand.rules, cand.witness, cand.endpoint = rules, witness, nil
		}
		cand.group = c.groupOf(cand)
		cand.forced = !second && rules.force() && cand.group != outside
		cand.outranked = second || rules.out() || cand.group == outside || (c.mode == override.Pin && cand.shown.Source == Gossip && !cand.forced)
		cand.judged = false
	}
}

// outcome is what is decided for one endpoint.
type outcome struct {
	served, held bool
	lying        bool
	basis        basis     // of an endpoint that lies
	light        bool      // it gets few requests
	since, until time.Time // of an endpoint that is damped or lies
}

// made reports whether h is what o made of its candidate.
func (o outcome) made(h *Endpoint) bool {
	lying := h.State == StateLying
	return h.Served == o.served && h.Held == o.held && lying == o.lying && (!lying || h.basis == o.basis) &&
		h.Until.Equal(o.until) && (!lying && o.until.IsZero() || h.Since.Equal(o.since))
}

// show makes the endpoint of o: the same value where nothing changed.
func (c *contender) show(o outcome) {
	c.served, c.hidden, c.light = o.served, c.proposal.hidden, o.light
	if c.endpoint != nil && o.made(c.endpoint) {
		return
	}
	if c.rules == nil && c.witness == nil && o.made(c.shown) && !c.well.After(c.shown.Since) {
		c.endpoint = c.shown
		return
	}
	h := c.rules.apply(*c.shown)
	if w := c.witness; w != nil {
		h.State, h.Since, h.Started, h.basis = w.shown.State, w.shown.Since, w.shown.Started, w.shown.basis
	}
	h.Served, h.Held = o.served, o.held
	if h.Held && c.proposal.reason == hanging {
		h.State = StateContradicted
	}
	switch {
	case o.lying:
		h.State, h.Since, h.Until, h.basis = StateLying, o.since, o.until, o.basis
	case !o.until.IsZero():
		h.State, h.Since, h.Until = StateDamped, o.since, o.until
	case h.State == StateHealthy && c.well.After(h.Since):
		h.Since = c.well
	}
	c.endpoint = &h
}

// compareContenders puts the manual contender for an address first, then the process that
// started last. One that is not shown, because gossip lost it before any probe reached
// it, takes no address from one that is. Its predecessor at that address has ended, even where gossip has not
// noticed yet; if clocks say otherwise, it is put last once it is known to have ended.
// A process that registered itself decides for itself. Of those that others
// registered, one that is draining or unhealthy yields to one that is not: it may be
// about its registrar alone. Where no process is left that could say more, the one that
// was registered last decides, even if it says that the endpoint leaves.
func compareContenders(a, b *candidate) int {
	if c := a.key.Addr.Compare(b.key.Addr); c != 0 {
		return c
	}
	later := func() int {
		return cmp.Or(b.shown.Started.Compare(a.shown.Started), bytes.Compare(a.key.ID[:], b.key.ID[:]))
	}
	class := cmp.Or(
		cmpx.First(a.shown.Source == Manual, b.shown.Source == Manual),
		cmpx.First(!a.unseen(), !b.unseen()),
		cmpx.First(!a.past(), !b.past()),
	)
	if class != 0 || a.past() {
		return cmp.Or(class, later())
	}
	return cmp.Or(
		cmpx.First(a.alive, b.alive),
		cmpx.First(!a.onBehalf, !b.onBehalf),
		cmpx.First(!a.yields(), !b.yields()),
		later(),
	)
}

// past reports whether c's process will send nothing more: it has ended, or it
// registered another one, and neither gossip nor a stream reaches it.
func (c *candidate) past() bool {
	return c.gone() || c.onBehalf && !c.alive && !c.evidence.Verified
}

// unseen reports whether c is not shown although its process may come back.
func (c *candidate) unseen() bool { return c.proposal.hidden && !c.gone() }

// yields reports whether another contender for the address may overrule what c says.
func (c *candidate) yields() bool { return c.onBehalf && c.declines }

// gone reports whether the process is known not to return.
func (c *candidate) gone() bool { return c.proposal.hidden && !c.proposal.reason.silent() }
