package dns

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// Gaps lists what resolvers cannot find in DNS.
type Gaps struct {
	Unnamed []string // Services whose names are not valid DNS labels, sorted.
	Taken   []Taken
	Cut     []Cut
}

// Conflict is a service whose DNS name belongs to another service, because DNS names are case-insensitive.
type Taken struct{ Service, By string }

// Truncation is a service that has more records of one type than fit in a DNS message.
type Cut struct {
	Service, Type string
	Fit, All      int // Numbers of records.
}

// assignLabels returns the service that uses each label, and records the services that get none. A service owns its
// label for as long as the registry knows it, even across restarts, as recorded in owners. While the owner is vacant,
// another service may use the label.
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
		if !s.IsRetired() { // A retired service may just have been renamed.
			z.Taken = append(z.Taken, Taken{Service: s.Name, By: has[strings.ToLower(s.Name)].Name})
		}
	}
	if z.owners = owners; snap.Settled { // Until then, the owner may not have been discovered yet.
		z.owners = ownersOf(snap, has, owners)
	}
	return has
}

// winsLabel reports whether a gets the label rather than b, which comes later in the Snapshot. If neither is the owner,
// the service with fewer endpoints loses, because it is more likely a mistake. In a tie, the upper-case name, which
// sorts first, loses for the same reason.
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

// isVacant reports whether a service has no endpoints for a benign reason: only operators have mentioned it, or all its
// endpoints left gracefully.
func vacant(s *registry.Service) bool {
	return len(s.Endpoints) == 0 && (s.Last == nil || s.IsRetired())
}

// ownersOf returns the service that owns each label, which may differ from the one that currently uses it.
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
