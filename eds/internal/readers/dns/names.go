package dns

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// Gaps are what resolvers do not find.
type Gaps struct {
	Unnamed []string // services that cannot have a name, sorted
	Taken   []Taken
	Cut     []Cut
}

// Taken is a service whose name another one has: DNS does not tell upper case from lower.
type Taken struct{ Service, By string }

// Cut is a service that has more records of a type than a message has room for.
type Cut struct {
	Service, Type string
	Fit, All      int // records
}

// assign returns the service that has each label, and notes those that have none. A service that had a label keeps
// it for as long as it is known, also over a restart: owners says so. While it has no endpoint, since all have left,
// another one may use its label.
func (z *zone) assign(snap *registry.Snapshot, owners map[string]string) map[string]*registry.Service {
	has, lost := make(map[string]*registry.Service, len(snap.Services)), []*registry.Service(nil)
	for i := range snap.Services {
		s := &snap.Services[i]
		if !isLabel(s.Name) {
			z.Unnamed = append(z.Unnamed, s.Name)
			continue
		}
		label := strings.ToLower(s.Name)
		if rival := has[label]; rival != nil {
			if precedes(rival, s, owners[label]) {
				s, rival = rival, s
			}
			lost = append(lost, rival)
		}
		has[label] = s
	}
	for _, s := range lost {
		if !s.IsRetired() { // it may have been renamed
			z.Taken = append(z.Taken, Taken{Service: s.Name, By: has[strings.ToLower(s.Name)].Name})
		}
	}
	if z.owners = owners; snap.Settled { // before, the owner may still be unknown
		z.owners = ownersOf(snap, has, owners)
	}
	return has
}

// precedes reports whether a has the label of both, and not b, which comes later in a Snapshot. Where neither is the
// owner, the one with fewer endpoints is more likely a mistake, and so is the one in upper case, which comes first.
func precedes(a, b *registry.Service, owner string) bool {
	if vacant(a) != vacant(b) {
		return vacant(b)
	}
	if a.Name == owner || b.Name == owner {
		return a.Name == owner
	}
	inA, _ := a.Count()
	inB, _ := b.Count()
	return inA > inB
}

// vacant reports whether a service has no endpoint, and none is missing: operators named it, or all have left.
func vacant(s *registry.Service) bool {
	return len(s.Endpoints) == 0 && (s.Last == nil || s.IsRetired())
}

// ownersOf returns to which service each label belongs, whoever uses it.
func ownersOf(snap *registry.Snapshot, has map[string]*registry.Service, last map[string]string) map[string]string {
	owners := make(map[string]string, len(has))
	for label, s := range has {
		owner := last[label]
		if _, known := snap.Find(owner); known {
			owners[label] = owner
		} else if !vacant(s) {
			owners[label] = s.Name
		}
	}
	return owners
}
