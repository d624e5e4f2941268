// Package rename lets overrides follow a machine to its new name. The decision loop applies the renamed overrides in the very
// Snapshot that has the new name, so that a drained container gets no request, and a controller then stores them.
//
// The only evidence of a rename is that a running container's registration changes its machine tag. An address proves nothing,
// because a new machine often gets that of the drained one that it replaces. The package is pure: it has no clock and no I/O.
package rename

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

const (
	// SettleTime is how long the overrides stay under the old name, so that every EDS server has received the new name by then.
	SettleTime = 3 * time.Second
	// retention is how long a rename is remembered.
	retention = 15 * time.Second
	// maxRenames limits the renames that are remembered at a time.
	maxRenames = 1000

	machineCondition = override.WithTag + agentproto.TagMachine
)

// Machine is a machine's change of name.
type Machine struct {
	From, To string
	At       time.Time // When this server noticed it.
}

// Tracker notices renames. The zero value is ready for use. It is not safe for concurrent use.
type Tracker struct {
	members []*fleet.Member // The members of the last call to Observe.
	recent  []Machine
}

// Observe returns the recent renames, oldest first. members must be sorted by ID. The result is valid until the next call.
func (t *Tracker) Observe(now time.Time, members []*fleet.Member) []Machine {
	t.recent = slices.DeleteFunc(t.recent, func(m Machine) bool { return now.Sub(m.At) > retention })
	if slicediff.Same(t.members, members) {
		return t.recent
	}
	slicediff.SortedPointers(t.members, members, fleet.CompareIDs, func(prev, next *fleet.Member) {
		from, to := machineOf(prev), machineOf(next)
		if from == "" || to == "" || from == to {
			return
		}
		t.recent = slices.DeleteFunc(t.recent, func(m Machine) bool { return m.From == to }) // That name is in use again.
		isKnown := slices.ContainsFunc(t.recent, func(m Machine) bool { return m.From == from && m.To == to })
		if !isKnown && len(t.recent) < maxRenames {
			t.recent = append(t.recent, Machine{From: from, To: to, At: now})
		}
	})
	t.members = members
	return t.recent
}

// Recent returns a copy of the last result of Observe.
func (t *Tracker) Recent() []Machine { return slices.Clone(t.recent) }

// machineOf returns the name under which an agent has registered m, or "". m may be nil.
func machineOf(m *fleet.Member) string {
	if m == nil || !m.Registered.Watched || m.Liveness == fleet.Left {
		return ""
	}
	return m.Endpoint.Tags[agentproto.TagMachine]
}

// IsVacated reports whether no running container has the old name. Two machines may have shared it.
func (m Machine) IsVacated(members []*fleet.Member) bool {
	return !slices.ContainsFunc(members, func(x *fleet.Member) bool { return machineOf(x) == m.From && !x.Registered.Refused })
}

// Key returns the key that has the new name in place of k's, and false if k does not specify the machine or one of its
// containers.
func (m Machine) Key(k override.Key) (override.Key, bool) {
	if container, isOnMachine := strings.CutSuffix(k.Endpoint, "@"+m.From); isOnMachine && k.IsContainer() {
		k.Endpoint = container + "@" + m.To
		return k, true
	}
	if selection := k.Selection(); selection[machineCondition] == m.From {
		selection[machineCondition] = m.To
		return selection.Key(), true
	}
	return k, false
}

// Copy returns o for the new name, given its new key. No file declares the copy.
func Copy(o override.Override, k override.Key) override.Override {
	o.Key, o.ID, o.Owner, o.Uncovered = k, k.ID(), "", nil
	if o.Then != nil {
		o.Then = new(Copy(*o.Then, k))
	}
	return o
}

// Complete returns own, the override of the new name, with the fields of copied that it does not set, and whether that changes
// it. The same is done for the permanent overrides below the two. An override has one expiry, so the state's is kept.
func Complete(own, copied override.Override) (completed override.Override, hasChanged bool) {
	completed, then := *withFieldsOf(&own, &copied), withFieldsOf(own.Permanent(), copied.Permanent())
	if hasSameFields(&completed, &own) && hasSameFields(then, own.Permanent()) {
		return own, false
	}
	if copied.IsTemporary() && !hasSameFields(&completed, then) && (!own.IsTemporary() || completed.State != own.State) {
		copied.State, copied.Weight, copied.Tags = completed.State, completed.Weight, completed.Tags
		completed = copied // It has the expiry.
	}
	completed.Stamp, completed.Then, completed.Uncovered = own.Stamp.Combined(copied.Stamp), nil, nil
	if completed.IsTemporary() {
		completed.Then = then
	}
	return completed, true
}

// withFieldsOf returns o with the state, weight and tags of other where it sets none. Either may be nil.
func withFieldsOf(o, other *override.Override) *override.Override {
	if o == nil || other == nil {
		return cmp.Or(o, other)
	}
	filled := *o
	filled.State, filled.Weight = cmp.Or(o.State, other.State), cmp.Or(o.Weight, other.Weight)
	if len(other.Tags) > 0 {
		filled.Tags = maps.Clone(other.Tags)
		maps.Copy(filled.Tags, o.Tags)
	}
	return &filled
}

func hasSameFields(a, b *override.Override) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.State == b.State && a.Weight == b.Weight && maps.Equal(a.Tags, b.Tags)
}

// Retag returns o with the new name in the entries of its pins, and whether there are such entries.
func (m Machine) Retag(o override.Override) (retagged override.Override, hasChanged bool) {
	if o.Then != nil {
		if then, ok := m.Retag(*o.Then); ok {
			o.Then, hasChanged = &then, true
		}
	}
	isOnMachine := func(e override.Endpoint) bool { return e.Tags[agentproto.TagMachine] == m.From }
	if o.Mode != override.Pin || !slices.ContainsFunc(o.Endpoints, isOnMachine) {
		return o, hasChanged
	}
	o.Endpoints = slices.Clone(o.Endpoints)
	for i, e := range o.Endpoints {
		if isOnMachine(e) {
			o.Endpoints[i].Tags = maps.Clone(e.Tags)
			o.Endpoints[i].Tags[agentproto.TagMachine] = m.To
		}
	}
	return o, true
}

// WithCopies returns active, which is sorted by key, with the overrides of each old name under the new name too. If that changes
// nothing, it returns active itself.
func WithCopies(active []override.Override, renames []Machine) []override.Override {
	for _, m := range renames {
		for _, o := range active {
			k, isRenamed := m.Key(o.Key)
			if !isRenamed {
				continue
			}
			i, exists := slices.BinarySearchFunc(active, k, func(o override.Override, k override.Key) int { return o.Compare(k) })
			if !exists {
				active = slices.Insert(slices.Clip(active), i, Copy(o, k))
			} else if completed, hasChanged := Complete(active[i], Copy(o, k)); hasChanged {
				active = slices.Clone(active)
				active[i] = completed
			}
		}
	}
	return active
}
