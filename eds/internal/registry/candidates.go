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

// candidate is an endpoint that could be served, together with the proposal that follows from its own gossip state and
// probe results. When either of those changes, a new candidate replaces it.
type candidate struct {
	key probe.Key
	of  *candidates
	// The endpoint before overrides are applied, with Served set. Most Snapshots share this pointer.
	shown *Endpoint
	own   *ruling // The merged overrides that target this candidate directly, or nil.
	// The overrides that apply. A manual endpoint may take those of the member at its address.
	rules    *ruling
	routes   []fleet.Route  // Routes that the member claims. Nil if they would exceed maxRouteClaims.
	protocol string         // The protocol that the member announces.
	evidence probe.Evidence // The probe results from which proposal was computed.
	proposal proposal
	well     time.Time // When client requests to the endpoint began to succeed again. Zero if they never failed.

	alive    bool // Gossip reports the member as alive.
	onBehalf bool // Another process registered the endpoint on its behalf.
	declines bool // The member reports a health other than healthy.
	ended    bool // The endpoint is no longer probed, so evidence holds its last results.
	stale    bool // The inputs have changed, and a new candidate replaces this one.

	// The next three fields depend on the rest of the service. They are set by rank.
	outranked  bool // An override keeps the endpoint out of service, or another candidate holds its address.
	forced     bool // An override forces the endpoint into service regardless of its health.
	superseded bool // A higher-ranked process has the same address.

	silent *silent // Nil unless the proposal's reason is inconclusive.

	// memberAtAddr is set for a manual endpoint that is not probed. It is the member at the same address, whose health
	// is displayed for the manual endpoint, or nil if there is none.
	witness *candidate
}

// rankedCandidate is an entry in a service's sorted list of candidates. It caches the result of evaluating the
// candidate.
type contender struct {
	*candidate
	endpoint *Endpoint // The endpoint as it appears in the Snapshot. Nil until the candidate is evaluated.
	judged   bool      // endpoint is up to date, provided that the service has no serviceState.
	group    int       // Index of the endpoint's group in the service's traffic split.

	// served and hidden are copied here so that scanning thousands of candidates does not follow a pointer for each.
	served, hidden bool
	light          bool // The endpoint is an outlier on trial, and gets a reduced weight.
}

// serviceCandidates holds all candidates of one service. It is kept from one Snapshot to the next, so that the cost of
// a Snapshot is proportional to what changed.
type candidates struct {
	name string
	mode override.Mode
	// The override that holds the manual list, with its Endpoints removed. Nil if the mode is override.Auto.
	list   *override.Override
	manual []*candidate
	fresh  []*candidate  // New candidates that are not in ranked yet.
	stale  []*candidate  // Outdated candidates that are still in ranked.
	ranked []contender   // Sorted by address. Within an address, the best candidate comes first.
	by     override.Mode // The value of mode when the candidates were last ranked.
	bad    int           // Number of candidates whose proposal is an involuntary removal.
	routed routed

	rulings rulings // The overrides for this service's endpoints, settings and traffic split.

	changed bool      // Something has changed since the last Snapshot.
	plain   bool      // result was computed from the candidates only, without a serviceState.
	weighed bool      // A split, warm-up or trial has adjusted the weights in result.
	trying  bool      // At least one endpoint is an outlier on trial.
	warmer  time.Time // When the warm-up next changes a weight. Zero if it never does.
	shown   Service   // The service as it appears in the last Snapshot.
	serving bool      // At least one endpoint is in service.
}

// reachability says how well this server reaches the endpoints of a service. Hanging endpoints are ignored.
type reach int

const (
	nothing reach = iota // No endpoint is fit to serve.
	unheard              // Some endpoints may be fit to serve, but none answered its last probe.
	heard                // At least one endpoint answers, or is served without being probed.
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

// maxIncrementalChanges is the largest number of changed candidates that are inserted and removed one by one. With
// more, the whole list is sorted again.
const few = 16

// refresh removes the stale candidates from ranked, inserts the pending ones, and attaches the current overrides to
// each candidate.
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

// updateCounts adds cand to the service's counters if n is 1, and removes it if n is -1.
func (c *candidates) count(cand *candidate, n int) {
	c.routed.count(cand, n)
	if cand.proposal.reason.against() {
		c.bad += n
	}
}

// mergeIncrementally removes the stale candidates from ranked and inserts the pending ones, one at a time.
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

// search returns the position in ranked at which cand sorts.
func (c *candidates) search(cand *candidate) (int, bool) {
	return slices.BinarySearchFunc(c.ranked, cand, func(c contender, cand *candidate) int { return compareContenders(c.candidate, cand) })
}

// mergeBySorting has the same effect on the order as mergeIncrementally, but is faster when many candidates have
// changed.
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

// manualCandidate returns the candidate for an endpoint on a manual list. It is served unconditionally unless the
// operator asked for it to be probed.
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

// health returns the state of c before the guard, damping and overrides are applied.
func (c *candidate) health() string {
	if c.witness != nil {
		return c.witness.shown.State
	}
	return c.shown.State
}

// isUnprobedManual reports whether an operator listed c without a probe, so that it is served regardless of its health.
func (c *candidate) unasked() bool { return c.shown.Source == Manual && !c.shown.Probe }

// rank works out which of the candidates in ranked[from:to] are excluded, forced or superseded. The result depends on a
// candidate's neighbours, because only the first candidate for an address can be served. An override for a single
// endpoint takes precedence over the manual list.
func (c *candidates) rank(from, to int) {
	for i := max(from, 0); i < min(to, len(c.ranked)); i++ {
		cand := &c.ranked[i]
		second := i > 0 && c.ranked[i-1].key.Addr == cand.key.Addr
		cand.superseded = second && c.ranked[i-1].shown.Source == Gossip
		rules, witness := cand.own, (*candidate)(nil)
		if cand.shown.Source == Manual && i+1 < len(c.ranked) && c.ranked[i+1].key.Addr == cand.key.Addr {
			if own := c.ranked[i+1].own; own.sets() || !rules.sets() {
				rules = own // An override for the process also applies to the manual entry at its address.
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

// outcome is the decision for one endpoint.
type outcome struct {
	served, held bool
	lying        bool
	basis        basis     // The basis of StateLying. It is only used if lying is set.
	light        bool      // The endpoint is an outlier on trial, and gets a reduced weight.
	since, until time.Time // The start and end of the state, for a damped or lying endpoint.
}

// matches reports whether h already reflects o.
func (o outcome) made(h *Endpoint) bool {
	lying := h.State == StateLying
	return h.Served == o.served && h.Held == o.held && lying == o.lying && (!lying || h.basis == o.basis) &&
		h.Until.Equal(o.until) && (!lying && o.until.IsZero() || h.Since.Equal(o.since))
}

// applyOutcome sets c.endpoint to reflect o. It keeps the existing pointer if nothing changed, because readers compare
// Snapshots by pointer.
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

// compareCandidates orders candidates by address, and then by their right to that address. The rules apply in this
// order:
//   - A manual endpoint comes first.
//   - A member that gossip lost before any probe reached it comes last, so that it cannot take the address from a
//     visible one.
//   - A finished process comes after a running one. Among finished processes, the latest registration wins, even if it
//     says that the endpoint is leaving.
//   - A member that gossip reports as alive comes before one that it does not.
//   - A process that registered itself comes before a registrar, which registers on behalf of another process.
//   - A registrar that reports draining or unhealthy comes after one that does not, because the report may only concern
//     the registrar.
//   - The process that started last wins, because its predecessor at the address must have exited, even if gossip has
//     not noticed yet. If clock skew gives the wrong order, the predecessor moves back once it is known to have exited.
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

// isFinished reports whether c's process will send no more updates. Either it has exited, or it is a registrar that
// neither gossip nor a health stream reaches.
func (c *candidate) past() bool {
	return c.gone() || c.onBehalf && !c.alive && !c.evidence.Verified
}

// isHiddenButMayReturn reports whether c is left out of the Snapshot although its process may come back.
func (c *candidate) unseen() bool { return c.proposal.hidden && !c.gone() }

// isDecliningRegistrar reports whether c is a registrar that says that its endpoint should not be served. Another
// candidate for the same address may overrule it.
func (c *candidate) yields() bool { return c.onBehalf && c.declines }

// isGone reports whether the process is known not to come back.
func (c *candidate) gone() bool { return c.proposal.hidden && !c.proposal.reason.silent() }
