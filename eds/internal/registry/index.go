package registry

import (
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// index keeps the candidates of every service from one Snapshot to the next. It compares each Input with the previous
// one, and marks the services that have changed.
type index struct {
	services map[string]*candidates
	sorted   []*candidates // The values of services, sorted by name.
	resort   bool          // A service was added or removed since sorted was built.

	members  []*fleet.Member // The members of the previous update, sorted by ID.
	found    []*candidate    // The candidate for each entry of members. Nil for a member that provides no endpoint.
	evidence uint64          // Input.EvidenceRevision of the previous update.

	// Each service's manual list, in the same order as its manual candidates.
	listed map[*candidates][]override.Endpoint

	overrides []override.Override            // All overrides of the previous update.
	ofHosts   map[string][]override.Override // The overrides for endpoints, settings and splits, by service.
	selecting []override.Override            // The overrides that select endpoints across all services.
	selected  []selection                    // The parsed form of selectionOverrides.
	operator  []route.Rule                   // Routes that operators have set, sorted by key.
	// The set of services or operatorRoutes has changed since the routes were last resolved.
	rerouted bool
}

func newIndex() index { return index{services: make(map[string]*candidates), rerouted: true} }

// update brings the candidates up to date with in. The members must be sorted by ID.
func (x *index) update(in *Input, members []*fleet.Member, before continued) {
	looked := in.EvidenceRevision == 0 || in.EvidenceRevision != x.evidence
	found := make([]*candidate, len(members))
	next := 0 // The position in x.members, which is merged with the new list.
	for i, m := range members {
		for next < len(x.members) && fleet.CompareIDs(x.members[next], m) < 0 {
			x.drop(x.found[next])
			next++
		}
		if next == len(x.members) || fleet.CompareIDs(x.members[next], m) > 0 {
			found[i] = x.add(m, in, before)
			continue
		}
		found[i] = x.found[next]
		if !found[i].still(m, x.members[next], in, looked) {
			x.drop(x.found[next])
			found[i] = x.add(m, in, before)
		}
		next++
	}
	for _, gone := range x.found[next:] {
		x.drop(gone)
	}
	x.members, x.found, x.evidence = members, found, in.EvidenceRevision
	// The override store returns the same slice for as long as nothing has changed.
	decided := len(in.Overrides) != len(x.overrides) || len(in.Overrides) > 0 && &in.Overrides[0] != &x.overrides[0]
	if decided {
		x.list(in, before)
		x.decide(in.Overrides)
	}
	if looked {
		x.probedManual(in, before)
	}
	x.rank()
}

// updateOverrides stores the new overrides and marks the services that they change.
func (x *index) decide(overrides []override.Override) {
	before := x.ofHosts
	x.overrides = overrides
	routes, rest := cut(overrides, func(o override.Override) bool { return o.Kind() == override.OfRoute })
	selecting, rest := cut(rest, func(o override.Override) bool { return o.Kind() == override.OfSelection })
	x.route(routes)
	x.choose(selecting)
	x.ofHosts = byService(rest)
	for name := range before {
		if c := x.services[name]; c != nil && !c.rulings.same(x.ofHosts[name]) {
			c.changed = true
		}
	}
	for name := range x.ofHosts {
		if c := x.get(name); !c.rulings.same(x.ofHosts[name]) {
			c.changed = true
		}
	}
}

// cutPrefix splits overrides after the leading entries that match.
func cut(overrides []override.Override, is func(override.Override) bool) (first, rest []override.Override) {
	n := 0
	for n < len(overrides) && is(overrides[n]) {
		n++
	}
	return overrides[:n], overrides[n:]
}

// updateSelections stores the overrides that select endpoints across all services.
func (x *index) choose(overrides []override.Override) {
	if alike(x.selecting, overrides) {
		return
	}
	x.selecting, x.selected = overrides, selectionsOf(overrides)
	for _, c := range x.services {
		c.changed = true
	}
}

// updateOperatorRoutes stores the routes that operators have set.
func (x *index) route(overrides []override.Override) {
	if slices.EqualFunc(x.operator, overrides, func(r route.Rule, o override.Override) bool {
		return r.Override.Key == o.Key && r.Override.Stamp == o.Stamp
	}) {
		return
	}
	x.operator, x.rerouted = make([]route.Rule, len(overrides)), true
	for i := range overrides {
		// Copy the override, because a pointer into the slice would keep the whole slice alive.
		x.operator[i] = route.OfOperator(new(overrides[i]))
	}
}

// isCurrent reports whether c, which may be nil, still reflects m and its probe results. The probe results are only
// compared if evidenceChanged is set.
func (c *candidate) still(m, was *fleet.Member, in *Input, looked bool) bool {
	return m.Equal(was) && (c == nil || !looked || in.Evidence[c.key] == c.evidence || c.ended && in.evidence(m, c.key) == c.evidence)
}

// add creates a candidate for m. It returns nil if m is not an upstream or is quarantined.
func (x *index) add(m *fleet.Member, in *Input, before continued) *candidate {
	if m.Role != fleet.RoleUpstream || m.Quarantine != "" {
		return nil
	}
	key := probe.KeyOf(m)
	cand := memberCandidate(m, key, in.evidence(m, key))
	_, probed := in.Evidence[key]
	cand.ended = !probed && cand.evidence != (probe.Evidence{})
	cand.shown.Since, cand.well = before.since(m.ID, cand.shown.State, cand.shown.Since), before.well[key].at
	cand.of = x.get(m.Service)
	cand.of.fresh = append(cand.of.fresh, cand)
	cand.of.changed = true
	return cand
}

func (x *index) drop(cand *candidate) {
	if cand != nil {
		cand.stale, cand.of.changed = true, true
		cand.of.stale = append(cand.of.stale, cand)
	}
}

func (x *index) get(name string) *candidates {
	c := x.services[name]
	if c == nil {
		c = &candidates{name: name, mode: override.Auto}
		x.services[name] = c
		x.resort = true
	}
	return c
}

// updateManualLists applies the manual lists. A list whose endpoints are the same slice as before keeps its candidates.
func (x *index) list(in *Input, before continued) {
	was := x.listed
	x.listed = make(map[*candidates][]override.Endpoint, len(was))
	for i := range in.Overrides {
		o := &in.Overrides[i]
		if o.Kind() != override.OfList {
			continue
		}
		c := x.get(o.Service)
		same := c.list != nil && c.list.Since.Equal(o.Since) && slicediff.Same(was[c], o.Endpoints)
		c.mode, c.list, c.changed = o.Mode, new(*o), true
		c.list.Endpoints, x.listed[c] = nil, o.Endpoints
		if same {
			continue
		}
		x.unlist(c)
		for i := range o.Endpoints {
			c.manual = append(c.manual, c.addManual(&o.Endpoints[i], in, before))
		}
	}
	for c := range was {
		if _, still := x.listed[c]; !still {
			x.unlist(c)
			c.mode, c.list, c.changed = override.Auto, nil, true
		}
	}
}

func (x *index) unlist(c *candidates) {
	for _, cand := range c.manual {
		x.drop(cand)
	}
	c.manual = nil
}

// updateManualEvidence replaces the candidates of manual endpoints whose probe results have changed.
func (x *index) probedManual(in *Input, before continued) {
	for c, endpoints := range x.listed {
		for i := range endpoints {
			if h := &endpoints[i]; h.Probe && in.Evidence[c.manual[i].key] != c.manual[i].evidence {
				x.drop(c.manual[i])
				c.manual[i] = c.addManual(h, in, before)
			}
		}
	}
}

// addManual creates a candidate for an endpoint on the manual list.
func (c *candidates) addManual(h *override.Endpoint, in *Input, before continued) *candidate {
	cand := manualCandidate(c.list.Since, h, in.Evidence)
	cand.of, cand.well = c, before.well[cand.key].at
	c.fresh = append(c.fresh, cand)
	return cand
}

// rank ranks the candidates of the changed services again, and removes empty services.
func (x *index) rank() {
	for name, c := range x.services {
		if !c.changed {
			continue
		}
		c.keep(x.ofHosts[name], x.selected)
		if len(c.ranked) == 0 && c.mode == override.Auto && len(x.ofHosts[name]) == 0 {
			delete(x.services, name)
			x.resort = true
		}
	}
	if !x.resort {
		return
	}
	x.resort, x.sorted, x.rerouted = false, x.sorted[:0], true
	for _, c := range x.services {
		x.sorted = append(x.sorted, c)
	}
	slices.SortFunc(x.sorted, func(a, b *candidates) int { return strings.Compare(a.name, b.name) })
}
