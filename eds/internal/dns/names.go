package dns

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// Gaps lists what resolvers cannot find in DNS.
type Gaps struct {
	Unnamed     []string // Services whose names are not valid DNS labels, sorted.
	Conflicts   []Conflict
	Truncations []Truncation
}

// Conflict is a service whose DNS name belongs to another service, because DNS names are case-insensitive.
type Conflict struct{ Service, Owner string }

// Truncation is a service that has more records of one type than fit in a DNS message.
type Truncation struct {
	Service, Type string
	Fit, Total    int // Numbers of records.
}

// assignLabels returns the service that uses each DNS label, and records the services that get none. A label is the
// lower-case service name, so the services "Web" and "web" compete for the label "web".
//
// To keep DNS stable, the first service to use a label becomes its owner, and stays the owner for as long as the
// registry knows the service. The owners map preserves this across restarts. Another service may borrow the label only
// while the owner has no endpoints for a benign reason (see isVacant).
func (z *zone) assignLabels(snap *registry.Snapshot, owners map[string]string) map[string]*registry.Service {
	byLabel, losers := make(map[string]*registry.Service, len(snap.Services)), []*registry.Service(nil)
	for _, s := range snap.Services {
		if !isLabel(s.Name) {
			z.Unnamed = append(z.Unnamed, s.Name)
			continue
		}
		label := strings.ToLower(s.Name)
		if competitor := byLabel[label]; competitor != nil {
			if winsLabel(competitor, s, owners[label]) {
				s, competitor = competitor, s
			}
			losers = append(losers, competitor)
		}
		byLabel[label] = s
	}
	for _, s := range losers {
		if !s.IsRetired() { // A retired service, whose endpoints all left gracefully, may just have been renamed.
			z.Conflicts = append(z.Conflicts, Conflict{Service: s.Name, Owner: byLabel[strings.ToLower(s.Name)].Name})
		}
	}
	z.owners = owners
	// Until the server has settled (finished discovering the fleet), the owner may simply not be known yet.
	if snap.Knowledge.MayDenyExistence() {
		z.owners = ownersOf(snap, byLabel, owners)
	}
	return byLabel
}

// winsLabel reports whether service a gets the label rather than service b, which comes later in the Snapshot. A vacant
// service loses to one that is not, and otherwise the owner wins. If neither is the owner, the service with fewer
// endpoints loses, because it is more likely a mistake. In a tie, the upper-case name, which sorts first, loses for the
// same reason.
func winsLabel(a, b *registry.Service, owner string) bool {
	if isVacant(a) != isVacant(b) {
		return isVacant(b)
	}
	if a.Name == owner || b.Name == owner {
		return a.Name == owner
	}
	servedA, _ := a.Count()
	servedB, _ := b.Count()
	return servedA > servedB
}

// isVacant reports whether a service has no endpoints for a benign reason: only operators have mentioned it, or all its
// endpoints left gracefully.
func isVacant(s *registry.Service) bool {
	return len(s.Endpoints) == 0 && (s.Last == nil || s.IsRetired())
}

// ownersOf returns the service that owns each label, which may differ from the one that currently uses it.
func ownersOf(
	snap *registry.Snapshot,
	byLabel map[string]*registry.Service,
	previousOwners map[string]string,
) map[string]string {
	owners := make(map[string]string, len(byLabel))
	for label, s := range byLabel {
		owner := previousOwners[label]
		if _, known := snap.Find(owner); known {
			owners[label] = owner
		} else if !isVacant(s) {
			owners[label] = s.Name
		}
	}
	return owners
}
