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

// index holds the candidates of every service from one Snapshot to the next, and
// finds out what changed between two.
type index struct {
	services map[string]*candidates
	sorted   []*candidates // by name
	resort   bool          // services is not what sorted is

	members  []*fleet.Member // that were there last, by id
	found    []*candidate    // of each; nil for one that is no candidate
	evidence uint64          // the revision that was looked at last

	listed map[*candidates][]override.Endpoint // the manual lists, in the order of their candidates

	overrides []override.Override            // that were there last
	ofHosts   map[string][]override.Override // of these, for endpoints, by service
	selecting []override.Override            // of these, for endpoints of all services
	selected  []selection                    // made of selecting
	operator  []route.Rule                   // routes that operators set, by key
	rerouted  bool                           // sorted has other services, or operator changed, since the routes were decided last
}

func newIndex() index { return index{services: make(map[string]*candidates), rerouted: true} }

// update brings the candidates to what in says. The members are by id.
func (x *index) update(in *Input, members []*fleet.Member, before continued) {
	looked := in.EvidenceRevision == 0 || in.EvidenceRevision != x.evidence
	found := make([]*candidate, len(members))
	next := 0 // of the members that were there last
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
	// A store that has nothing new hands over what it did before.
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

// decide finds the services whose endpoints have other overrides than before.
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

// cut returns the first overrides that are of a kind, and the others.
func cut(overrides []override.Override, is func(override.Override) bool) (first, rest []override.Override) {
	n := 0
	for n < len(overrides) && is(overrides[n]) {
		n++
	}
	return overrides[:n], overrides[n:]
}

// choose brings in the overrides for endpoints of all services.
func (x *index) choose(overrides []override.Override) {
	if alike(x.selecting, overrides) {
		return
	}
	x.selecting, x.selected = overrides, selectionsOf(overrides)
	for _, c := range x.services {
		c.changed = true
	}
}

// route brings in the routes that operators set.
func (x *index) route(overrides []override.Override) {
	if slices.EqualFunc(x.operator, overrides, func(r route.Rule, o override.Override) bool {
		return r.Override.Key == o.Key && r.Override.Stamp == o.Stamp
	}) {
		return
	}
	x.operator, x.rerouted = make([]route.Rule, len(overrides)), true
	for i := range overrides {
		x.operator[i] = route.OfOperator(new(overrides[i])) // not at its place in a list that would be kept for it
	}
}

// still reports whether a candidate, or that there is none, is what m and the
// evidence make of it. Evidence that was not looked up counts as unchanged.
func (c *candidate) still(m, was *fleet.Member, in *Input, looked bool) bool {
	return m.Equal(was) && (c == nil || !looked || in.Evidence[c.key] == c.evidence || c.ended && in.evidence(m, c.key) == c.evidence)
}

// add makes a candidate of m, if it may be one.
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

// list brings in the manual lists. One whose endpoints are the same slice as before keeps its candidates.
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

// probedManual brings in what the probes say of the endpoints of manual lists.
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

// addManual makes a candidate of an endpoint of the list.
func (c *candidates) addManual(h *override.Endpoint, in *Input, before continued) *candidate {
	cand := manualCandidate(c.list.Since, h, in.Evidence)
	cand.of, cand.well = c, before.well[cand.key].at
	c.fresh = append(c.fresh, cand)
	return cand
}

// rank brings the services that changed in order, and forgets those that are empty.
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
