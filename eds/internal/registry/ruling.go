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

// ruling is what operators set for one endpoint. An override may name the process by
// its uuid and another one its address: where both say something the later counts.
type ruling struct {
	state  override.State
	weight uint32
	tags   map[string]string
	by     *override.Override // the one that set state; without a state the latest

	made parts
}

// parts is what a ruling was made of. Each may be nil.
type parts struct {
	addr, id *override.Override // about its address, and its process
	selected *override.Override // about endpoints of all services like this one
}

// ruling makes one ruling, or nil.
func (m parts) ruling() *ruling {
	r := m.own()
	if m.selected != nil && !r.sets() {
		if r == nil {
			r = &ruling{}
		}
		r.state, r.by = m.selected.State, m.selected
	}
	if r != nil {
		r.made = m
	}
	return r
}

// own makes a ruling of what is about one endpoint alone, which comes first.
func (m parts) own() *ruling {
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
	r := &ruling{state: a.State, weight: cmp.Or(a.Weight, b.Weight), tags: a.Tags, by: a}
	if r.state == "" && b.State != "" {
		r.state, r.by = b.State, b
	}
	if len(b.Tags) > 0 {
		r.tags = maps.Clone(b.Tags)
		maps.Copy(r.tags, a.Tags)
	}
	return r
}

// sets reports whether r sets a state; r may be nil.
func (r *ruling) sets() bool { return r != nil && r.state != "" }

// out reports whether the endpoint is not to be served; r may be nil.
func (r *ruling) out() bool {
	return r != nil && (r.state == override.Drain || r.state == override.Exclude)
}

// force reports whether the endpoint is to be served in any case; r may be nil.
func (r *ruling) force() bool { return r != nil && r.state == override.Force }

// apply replaces fields of h by what r sets; r may be nil.
func (r *ruling) apply(h Endpoint) Endpoint {
	if r == nil {
		return h
	}
	h.Override = r.by
	if r.weight != 0 {
		h.Weight = r.weight
	}
	if len(r.tags) > 0 {
		h.Endpoint = retag(h.Endpoint, r.tags)
	}
	return h
}

// retag sets tags by the names that the API has for them.
func retag(e fleet.Endpoint, decided map[string]string) fleet.Endpoint {
	further := make(map[string]string)
	for name, value := range decided {
		switch name {
		case "az":
			e.Locality.Zone = value
		case "region":
			e.Locality.Region = value
		case "canary":
			e.Canary, _ = strconv.ParseBool(value) // override.Check has read it
		default:
			further[name] = value
		}
	}
	if len(further) == 0 {
		return e
	}
	for _, name := range slices.Sorted(maps.Keys(e.Tags)) {
		if _, ok := further[name]; !ok && len(further) < fleet.MaxTags { // Envoy is given no more
			further[name] = e.Tags[name]
		}
	}
	e.Tags = further
	return e
}

// rulings finds the overrides about the endpoints of one service, its settings and its split. The zero
// value has none.
type rulings struct {
	settings *override.Override
	split    *override.Override
	selected []selection         // of all services
	made     []override.Override // of what: those with an endpoint, sorted by it
	byID     map[uuid.UUID]*override.Override
	byAddr   map[netip.AddrPort]*override.Override
}

// update takes in which overrides changed. What did not change stays at its
// place in memory, so that a ruling made of it need not be made again. It reports whether there was any.
func (r *rulings) update(overrides []override.Override) bool {
	if r.same(overrides) {
		return false
	}
	if r.byID == nil {
		r.byID, r.byAddr = make(map[uuid.UUID]*override.Override), make(map[netip.AddrPort]*override.Override)
	}
	old := r.made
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
		r.set(d.Endpoint, new(*d)) // not at its place in a list that would be kept for it
	}
	for _, gone := range old {
		r.set(gone.Endpoint, nil)
	}
	r.made = overrides
	return true
}

// set notes the override about an endpoint, which is named by its member's uuid or its
// address, or about the settings or the split; nil if there is none now.
func (r *rulings) set(endpoint string, o *override.Override) {
	if endpoint == override.Settings {
		r.settings = o
	} else if endpoint == override.Split {
		if r.split = o; o != nil {
			o.Split = o.Shares()
		}
	} else if addr, err := netip.ParseAddrPort(endpoint); err == nil {
		put(r.byAddr, addr, o)
	} else if id, err := uuid.Parse(endpoint); err == nil {
		put(r.byID, id, o)
	}
}

func put[K comparable](m map[K]*override.Override, k K, o *override.Override) {
	if o == nil {
		delete(m, k)
	} else {
		m[k] = o
	}
}

// of returns the ruling for cand alone, or nil: what it has, where that
// still holds.
func (r *rulings) of(cand *candidate) *ruling {
	m := parts{addr: r.byAddr[cand.key.Addr], id: r.byID[cand.key.ID]}
	if len(r.selected) > 0 {
		m.selected = latestOf(r.selected, m.own().apply(*cand.shown))
	}
	if cand.own != nil && cand.own.made == m {
		return cand.own
	}
	return m.ruling()
}

// selection is an override for endpoints of all services.
type selection struct {
	*override.Override
	conditions override.Selection
}

func (s selection) same(o selection) bool { return s.Override == o.Override }

func selectionsOf(overrides []override.Override) []selection {
	list := make([]selection, len(overrides))
	for i := range overrides {
		list[i] = selection{new(overrides[i]), overrides[i].Selection()} // not at its place in a list that would be kept for it
	}
	return list
}

// latestOf returns the latest override that selects h, or nil.
func latestOf(selections []selection, h Endpoint) (latest *override.Override) {
	for _, s := range selections {
		if s.conditions.Has(&h.Endpoint) && (latest == nil || latest.Stamp.Compare(s.Stamp) < 0) {
			latest = s.Override
		}
	}
	return latest
}

// same reports whether r was made of these overrides.
func (r *rulings) same(overrides []override.Override) bool { return alike(r.made, overrides) }

// alike reports whether two lists about the same service are the same.
func alike(a, b []override.Override) bool {
	return slicediff.Same(a, b) || slices.EqualFunc(a, b, func(a, b override.Override) bool {
		return a.Endpoint == b.Endpoint && a.Stamp == b.Stamp && a.Step == b.Step
	})
}

// byService parts the overrides for endpoints by service. They are sorted by service,
// lists before endpoints.
func byService(all []override.Override) map[string][]override.Override {
	parts := make(map[string][]override.Override)
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].Service == all[0].Service {
			n++
		}
		part := all[:n:n]
		for len(part) > 0 && part[0].Kind() == override.OfList {
			part = part[1:]
		}
		if len(part) > 0 {
			parts[part[0].Service] = part
		}
		all = all[n:]
	}
	return parts
}
