package registry

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// mergedOverride is the combined effect of the operators' overrides on one endpoint. An override is an instruction that
// takes precedence over what rollcall observes, such as draining an endpoint or changing its weight.
//
// Up to three overrides can apply. One may target the process by its UUID, and another its address. If both set a
// field, the later override wins. The third is a selection, which matches endpoints across all services by conditions
// such as their zone. A selection only sets the state, and only if the other two do not.
type mergedOverride struct {
	state     override.State
	weight    uint32
	tags      map[string]string
	decidedBy *override.Override // The override that set state, or the latest override if none did.

	sources overrideSources
}

// overrideSources holds the overrides from which a mergedOverride was built. Each may be nil.
type overrideSources struct {
	addr, id *override.Override // The overrides that target the endpoint's address and its process.
	selected *override.Override // The latest override that selects the endpoint across all services.
}

// merge combines the sources. It returns nil if there are none.
func (m overrideSources) merge() *mergedOverride {
	r := m.mergeDirect()
	if m.selected != nil && !r.setsState() {
		if r == nil {
			r = &mergedOverride{}
		}
		r.state, r.decidedBy = m.selected.State, m.selected
	}
	if r != nil {
		r.sources = m
	}
	return r
}

// mergeDirect combines the overrides that target only this endpoint. They take precedence over a selection.
func (m overrideSources) mergeDirect() *mergedOverride {
	a, b := m.addr, m.id
	switch {
	case a == nil && b == nil:
		return nil
	case a == nil:
		a, b = b, &override.Override{}
	case b == nil:
		b = &override.Override{}
	case a.Stamp.Compare(b.Stamp) < 0:
		a, b = b, a
	}
	r := &mergedOverride{
		state:     a.State,
		weight:    cmp.Or(a.Weight, b.Weight),
		tags:      a.Tags,
		decidedBy: a,
	}
	if r.state == "" && b.State != "" {
		r.state, r.decidedBy = b.State, b
	}
	if len(b.Tags) > 0 {
		r.tags = maps.Clone(b.Tags)
		maps.Copy(r.tags, a.Tags)
	}
	return r
}

// setsState reports whether the overrides drain, exclude or force the endpoint. The receiver may be nil.
func (r *mergedOverride) setsState() bool { return r != nil && r.state != "" }

// takesOut reports whether the overrides keep the endpoint out of service. The receiver may be nil.
func (r *mergedOverride) takesOut() bool {
	return r != nil && (r.state == override.Drain || r.state == override.Exclude)
}

// forces reports whether the overrides force the endpoint into service. The receiver may be nil.
func (r *mergedOverride) forces() bool { return r != nil && r.state == override.Force }

// apply returns the endpoint with the weight and tags that the overrides set. The receiver may be nil.
func (r *mergedOverride) apply(h Endpoint) Endpoint {
	if r == nil {
		return h
	}
	h.Override = r.decidedBy
	if r.weight != 0 {
		h.Weight = r.weight
	}
	if len(r.tags) > 0 {
		h.Endpoint = withTags(h.Endpoint, r.tags)
	}
	return h
}

// withTags returns e with the given tags set. As in the HTTP API, the tags "az", "region" and "canary" stand for fields
// of e.
func withTags(e fleet.Endpoint, tags map[string]string) fleet.Endpoint {
	custom := make(map[string]string)
	for name, value := range tags {
		switch name {
		case "az":
			e.Locality.Zone = value
		case "region":
			e.Locality.Region = value
		case "canary":
			e.Canary, _ = strconv.ParseBool(value) // The value was validated when the override was written.
		default:
			custom[name] = value
		}
	}
	if len(custom) == 0 {
		return e
	}
	for _, name := range slices.Sorted(maps.Keys(e.Tags)) {
		// Envoy never receives more tags than this.
		if _, ok := custom[name]; !ok && len(custom) < fleet.MaxTags {
			custom[name] = e.Tags[name]
		}
	}
	e.Tags = custom
	return e
}

// serviceOverrides indexes the overrides for one service's endpoints, settings and traffic split. The zero value is
// empty.
type serviceOverrides struct {
	settings   *override.Override
	split      *override.Override
	selections []selection         // The overrides that select endpoints across all services.
	indexed    []override.Override // The overrides from which the index was built, sorted by their Endpoint field.
	byID       map[uuid.UUID]*override.Override
	byAddr     map[netip.AddrPort]*override.Override
}

// update replaces the indexed overrides, and reports whether any have changed. An unchanged override keeps its pointer,
// so that the mergedOverrides built from it stay valid.
func (r *serviceOverrides) update(overrides []override.Override) bool {
	if r.isBuiltFrom(overrides) {
		return false
	}
	if r.byID == nil {
		r.byID, r.byAddr = make(map[uuid.UUID]*override.Override), make(map[netip.AddrPort]*override.Override)
	}
	old := r.indexed
	for i := range overrides {
		d := &overrides[i]
		for len(old) > 0 && old[0].Endpoint < d.Endpoint {
			r.set(old[0].Endpoint, nil)
			old = old[1:]
		}
		if len(old) > 0 && old[0].Endpoint == d.Endpoint {
			kept := old[0].Stamp == d.Stamp && old[0].Step == d.Step
			if old = old[1:]; kept {
				continue
			}
		}
		// Copy the override, because a pointer into the slice would keep the whole slice alive.
		r.set(d.Endpoint, new(*d))
	}
	for _, gone := range old {
		r.set(gone.Endpoint, nil)
	}
	r.indexed = overrides
	return true
}

// set indexes an override under endpoint, which is a member's UUID, an address, override.SettingsKey or
// override.SplitKey. A nil override removes the entry.
func (r *serviceOverrides) set(endpoint string, o *override.Override) {
	if endpoint == override.SettingsKey {
		r.settings = o
	} else if endpoint == override.SplitKey {
		if r.split = o; o != nil {
			o.Split = o.CurrentSplit()
		}
	} else if addr, err := netip.ParseAddrPort(endpoint); err == nil {
		setOrDelete(r.byAddr, addr, o)
	} else if id, err := uuid.Parse(endpoint); err == nil {
		setOrDelete(r.byID, id, o)
	}
}

func setOrDelete[K comparable](m map[K]*override.Override, k K, o *override.Override) {
	if o == nil {
		delete(m, k)
	} else {
		m[k] = o
	}
}

// mergedFor returns the merged overrides for cand, or nil if there are none. It ignores other candidates at the same
// address, and reuses cand's cached result if the sources are unchanged.
func (r *serviceOverrides) mergedFor(cand *candidate) *mergedOverride {
	m := overrideSources{addr: r.byAddr[cand.key.Addr], id: r.byID[cand.key.ID]}
	if len(r.selections) > 0 {
		m.selected = latestMatching(r.selections, m.mergeDirect().apply(*cand.base))
	}
	if cand.ownOverride != nil && cand.ownOverride.sources == m {
		return cand.ownOverride
	}
	return m.merge()
}

// selection is an override that selects endpoints across all services, with its conditions parsed.
type selection struct {
	*override.Override
	conditions override.Selection
}

func (s selection) same(o selection) bool { return s.Override == o.Override }

func parseSelections(overrides []override.Override) []selection {
	list := make([]selection, len(overrides))
	for i := range overrides {
		// Copy the override, because a pointer into the slice would keep the whole slice alive.
		list[i] = selection{new(overrides[i]), overrides[i].Selection()}
	}
	return list
}

// latestMatching returns the latest override that selects ep, or nil.
func latestMatching(selections []selection, h Endpoint) (latest *override.Override) {
	for _, s := range selections {
		if s.conditions.Matches(&h.Endpoint) && (latest == nil || latest.Stamp.Compare(s.Stamp) < 0) {
			latest = s.Override
		}
	}
	return latest
}

// isBuiltFrom reports whether exactly these overrides are already indexed.
func (r *serviceOverrides) isBuiltFrom(overrides []override.Override) bool {
	return sameOverrides(r.indexed, overrides)
}

// sameOverrides reports whether two lists of overrides for the same service are equal.
func sameOverrides(a, b []override.Override) bool {
	return slicediff.Same(a, b) || slices.EqualFunc(a, b, func(a, b override.Override) bool {
		return a.Endpoint == b.Endpoint && a.Stamp == b.Stamp && a.Step == b.Step
	})
}

// groupByService groups the overrides by service, leaving out manual lists. The input must be sorted by service, with
// each service's manual list first.
func groupByService(all []override.Override) map[string][]override.Override {
	parts := make(map[string][]override.Override)
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].Service == all[0].Service {
			n++
		}
		part := all[:n:n]
		for len(part) > 0 && part[0].Kind() == override.KindList {
			part = part[1:]
		}
		if len(part) > 0 {
			parts[part[0].Service] = part
		}
		all = all[n:]
	}
	return parts
}
