package edstest

import (
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// usableMembers returns the members that the registry can work with, and logs why it leaves out each of the others. A
// real EDS server never sees such members, because gossip rejects them.
func usableMembers(t testing.TB, members []*fleet.Member) []*fleet.Member {
	t.Helper()
	var usable []*fleet.Member
	// Tests often omit the ID, which is harmless as long as no other member has the same role.
	type identity struct {
		id   uuid.UUID
		role fleet.Role
	}
	seen := make(map[identity]bool)
	for i, m := range members {
		missing := missingFields(m)
		if seen[identity{m.ID, m.Role}] {
			missing = append(missing, "an ID of its own")
		}
		if len(missing) > 0 {
			t.Logf("edstest: member %d of %d is left out, because it lacks %s", i+1, len(members), strings.Join(missing, " and "))
			continue
		}
		seen[identity{m.ID, m.Role}] = true
		usable = append(usable, m)
	}
	return usable
}

func missingFields(m *fleet.Member) (missing []string) {
	needsNoEndpoint := m.Role == fleet.RoleEDS || m.Role == fleet.RoleAgent || m.Quarantine != ""
	if needsNoEndpoint {
		return nil
	}
	if m.Role != fleet.RoleUpstream {
		missing = append(missing, "Role (such as fleet.RoleUpstream)")
	}
	if m.Service == "" {
		missing = append(missing, "Service")
	}
	if !m.Endpoint.Addr.IsValid() {
		missing = append(missing, "Endpoint.Addr")
	}
	return missing
}
