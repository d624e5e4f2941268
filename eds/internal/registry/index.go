package registry

import (
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/trial"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// index keeps the candidates of every service from one Snapshot to the next. A candidate is an endpoint that could be
// served. It comes either from a gossip member or from a manual list, in which an operator lists endpoints by hand. The
// index also groups the overrides, which are operators' instructions such as a drain, a weight or a route.
//
// The index lets Registry.Decide, which computes the next Snapshot from an Input, skip whatever has not changed. Its
// update method compares each Input with the previous Input, replaces only the candidates whose member or probe results
// (evidence) differ, and marks their services as changed. The other services can then reuse their previous result.
type index struct {
	services  map[string]*serviceCandidates
	sorted    []*serviceCandidates // The values of services, sorted by name.
	needsSort bool                 // A service was added or removed since sorted was built.

	members          []*fleet.Member // The members of the previous update, sorted by ID.
	memberCandidates []*candidate    // The candidate for each entry of members. Nil for a member that provides no endpoint.
	evidenceRevision uint64          // Input.EvidenceRevision of the previous update.

	// Each service's manual list, in the same order as its manual candidates.
	manualLists map[*serviceCandidates][]override.Endpoint

	overrides []override.Override // All overrides of the previous update.
	// The overrides that apply within one service: to an endpoint, to the service's settings, or to its traffic split
	// (how requests are divided among groups of endpoints).
	overridesByService map[string][]override.Override
	// The overrides that apply to every endpoint that matches a selector, whichever service it belongs to.
	selectionOverrides []override.Override
	selections         []selection  // The parsed form of selectionOverrides.
	operatorRoutes     []route.Rule // Routes that operators have set, sorted by key.
	// routesStale is true if a service was added or removed, or operatorRoutes changed, since the routes were last
	// resolved.
	routesStale bool
}

func newIndex() index { return index{services: make(map[string]*serviceCandidates), routesStale: true} }

// update brings the candidates up to date with a new Input. The members must be sorted by ID.
func (x *index) update(in *Input, members []*fleet.Member, hist history) {
	// A revision of zero means "unknown", so any probe result may have changed.
	evidenceChanged := in.EvidenceRevision == 0 || in.EvidenceRevision != x.evidenceRevision
	candidates := make([]*candidate, len(members))
	next := 0 // The position in x.members, which is merged with the new list.
	for i, m := range members {
		for next < len(x.members) && fleet.CompareIDs(x.members[next], m) < 0 {
			x.drop(x.memberCandidates[next])
			next++
		}
		if next == len(x.members) || fleet.CompareIDs(x.members[next], m) > 0 {
			candidates[i] = x.add(m, in, hist)
			continue
		}
		candidates[i] = x.memberCandidates[next]
		if !candidates[i].isCurrent(m, x.members[next], in, evidenceChanged) {
			x.drop(x.memberCandidates[next])
			candidates[i] = x.add(m, in, hist)
		}
		next++
	}
	for _, gone := range x.memberCandidates[next:] {
		x.drop(gone)
	}
	x.members = members
	x.memberCandidates = candidates
	x.evidenceRevision = in.EvidenceRevision
	// The override store returns the same slice for as long as nothing has changed.
	overridesChanged := len(in.Overrides) != len(x.overrides) ||
		(len(in.Overrides) > 0 && &in.Overrides[0] != &x.overrides[0])
	if overridesChanged {
		x.updateManualLists(in, hist)
		x.updateOverrides(in.Overrides)
	}
	if evidenceChanged {
		x.updateManualEvidence(in, hist)
	}
	x.refreshChanged()
}

// updateOverrides stores the new overrides and marks the services that they change. The overrides must be sorted by
// key, which puts the routes first, then the selections, and then those of individual services.
func (x *index) updateOverrides(overrides []override.Override) {
	before := x.overridesByService
	x.overrides = overrides
	routes, rest := cutPrefix(overrides, func(o override.Override) bool { return o.Kind() == override.KindRoute })
	selecting, rest := cutPrefix(rest, func(o override.Override) bool { return o.Kind() == override.KindSelection })
	x.updateOperatorRoutes(routes)
	x.updateSelections(selecting)
	x.overridesByService = groupByService(rest)
	for name := range before {
		if svc := x.services[name]; svc != nil && !svc.overrides.isBuiltFrom(x.overridesByService[name]) {
			svc.changed = true
		}
	}
	for name := range x.overridesByService {
		if svc := x.getOrCreate(name); !svc.overrides.isBuiltFrom(x.overridesByService[name]) {
			svc.changed = true
		}
	}
}

// cutPrefix splits overrides after the leading entries that match.
func cutPrefix(overrides []override.Override, matches func(override.Override) bool) (first, rest []override.Override) {
	n := 0
	for n < len(overrides) && matches(overrides[n]) {
		n++
	}
	return overrides[:n], overrides[n:]
}

// updateSelections stores the overrides that select endpoints across all services.
func (x *index) updateSelections(overrides []override.Override) {
	if sameOverrides(x.selectionOverrides, overrides) {
		return
	}
	x.selectionOverrides, x.selections = overrides, parseSelections(overrides)
	for _, svc := range x.services {
		svc.changed = true
	}
}

// updateOperatorRoutes stores the routes that operators have set.
func (x *index) updateOperatorRoutes(overrides []override.Override) {
	if slices.EqualFunc(x.operatorRoutes, overrides, func(r route.Rule, o override.Override) bool {
		return r.Override.Key == o.Key && r.Override.Stamp == o.Stamp
	}) {
		return
	}
	x.operatorRoutes = make([]route.Rule, len(overrides))
	x.routesStale = true
	for i := range overrides {
		// Copy the override, because a pointer into the slice would keep the whole slice alive.
		x.operatorRoutes[i] = route.OperatorRule(new(overrides[i]))
	}
}

// isCurrent reports whether the candidate, which may be nil and was built from the member prev, still reflects the
// member m and its probe results. The probe results are only compared if evidenceChanged is set.
//
// The results of an endpoint that is being probed are in in.Evidence. Once its member is no longer alive and probing
// has stopped, its last results are in in.FinalEvidence instead. A candidate that was built from those needs the second
// comparison, because evidenceOrFinal looks in both maps.
func (c *candidate) isCurrent(m, prev *fleet.Member, in *Input, evidenceChanged bool) bool {
	switch {
	case !m.Equal(prev):
		return false
	case c == nil || !evidenceChanged || in.Evidence[c.key] == c.evidence:
		return true
	default:
		return c.usesFinalEvidence && in.evidenceOrFinal(m, c.key) == c.evidence
	}
}

// add creates a candidate for a member. It returns nil if the member is not an upstream, is quarantined because its
// registration was rejected, or is only a trial by "rollcall doctor".
func (x *index) add(m *fleet.Member, in *Input, hist history) *candidate {
	if m.Role != fleet.RoleUpstream || m.Quarantine != "" || trial.Is(m) {
		return nil
	}
	key := probe.KeyOf(m)
	cand := memberCandidate(m, key, in.evidenceOrFinal(m, key))
	_, probed := in.Evidence[key]
	cand.usesFinalEvidence = !probed && cand.evidence != (probe.Evidence{})
	// Take both times from the history, which outlives candidates. base is the endpoint before overrides are applied.
	cand.base.Since = hist.stateSince(m.ID, cand.base.State, cand.base.Since)
	cand.recoveredAt = hist.recoveries[key].at
	cand.service = x.getOrCreate(m.Service)
	cand.service.pending = append(cand.service.pending, cand)
	cand.service.changed = true
	return cand
}

// drop marks a candidate for removal by the next call to refreshChanged. It ignores nil.
func (x *index) drop(cand *candidate) {
	if cand != nil {
		cand.dropped = true
		cand.service.changed = true
		cand.service.toRemove = append(cand.service.toRemove, cand)
	}
}

// getOrCreate returns the named service's candidates. A new service starts in the mode override.Auto, which means that
// it has no manual list.
func (x *index) getOrCreate(name string) *serviceCandidates {
	svc := x.services[name]
	if svc == nil {
		svc = &serviceCandidates{name: name, mode: override.Auto}
		x.services[name] = svc
		x.needsSort = true
	}
	return svc
}

// updateManualLists applies the manual lists. A list whose endpoints are the same slice as before keeps its candidates.
func (x *index) updateManualLists(in *Input, hist history) {
	prev := x.manualLists
	x.manualLists = make(map[*serviceCandidates][]override.Endpoint, len(prev))
	for i := range in.Overrides {
		o := &in.Overrides[i]
		if o.Kind() != override.KindList {
			continue
		}
		svc := x.getOrCreate(o.Service)
		same := svc.list != nil && svc.list.Since.Equal(o.Since) && slicediff.Same(prev[svc], o.Endpoints)
		svc.mode = o.Mode
		svc.list = new(*o)
		svc.changed = true
		// svc.list keeps only the list's metadata. The endpoints stay in manualLists for comparison with the next Input.
		svc.list.Endpoints, x.manualLists[svc] = nil, o.Endpoints
		if same {
			continue
		}
		x.dropManual(svc)
		for i := range o.Endpoints {
			svc.manual = append(svc.manual, svc.addManual(&o.Endpoints[i], in, hist))
		}
	}
	for svc := range prev {
		if _, still := x.manualLists[svc]; !still {
			x.dropManual(svc)
			svc.mode = override.Auto
			svc.list = nil
			svc.changed = true
		}
	}
}

func (x *index) dropManual(svc *serviceCandidates) {
	for _, cand := range svc.manual {
		x.drop(cand)
	}
	svc.manual = nil
}

// updateManualEvidence replaces the candidates of manual endpoints whose probe results have changed.
func (x *index) updateManualEvidence(in *Input, hist history) {
	for svc, endpoints := range x.manualLists {
		for i := range endpoints {
			if in.Evidence[svc.manual[i].key] != svc.manual[i].evidence {
				x.drop(svc.manual[i])
				svc.manual[i] = svc.addManual(&endpoints[i], in, hist)
			}
		}
	}
}

// addManual creates a candidate for an endpoint on the manual list.
func (svc *serviceCandidates) addManual(ep *override.Endpoint, in *Input, hist history) *candidate {
	cand := manualCandidate(svc.list.Since, ep, in.Evidence)
	cand.service = svc
	cand.recoveredAt = hist.recoveries[cand.key].at
	svc.pending = append(svc.pending, cand)
	return cand
}

// refreshChanged brings the ranked list of each changed service up to date. That list is sorted by address, and where
// several candidates have the same address, the one that should get the traffic comes first. refreshChanged also
// removes empty services, and rebuilds x.sorted if a service was added or removed.
func (x *index) refreshChanged() {
	for name, svc := range x.services {
		if !svc.changed {
			continue
		}
		svc.refresh(x.overridesByService[name], x.selections)
		if len(svc.ranked) == 0 && svc.mode == override.Auto && len(x.overridesByService[name]) == 0 {
			delete(x.services, name)
			x.needsSort = true
		}
	}
	if !x.needsSort {
		return
	}
	x.needsSort = false
	x.sorted = x.sorted[:0]
	x.routesStale = true
	for _, svc := range x.services {
		x.sorted = append(x.sorted, svc)
	}
	slices.SortFunc(x.sorted, func(a, b *serviceCandidates) int { return strings.Compare(a.name, b.name) })
}
