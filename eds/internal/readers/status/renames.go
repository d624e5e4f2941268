package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// RenamedMachine is a drained machine whose endpoints are back in service, because its agent now uses another name.
type RenamedMachine struct{ Name, NewName, IP string }

// RenameTracker notices when the drain of a machine stops applying. A drain selects by name, so the tracker remembers
// the addresses of the agents that had that name. The zero value is ready for use. It is not safe for concurrent use.
type RenameTracker struct {
	// For each drained name and each address that had it, the names that were in use at that address at the time. A
	// machine can have several agents with different names.
	seen   map[string]map[string][]string
	agents agentIndex // Empty while no machine is drained.
}

// Observe compares a Snapshot with the earlier ones, and returns the drained machines that have been renamed.
func (t *RenameTracker) Observe(snap *registry.Snapshot, active []override.Override) (renamed []RenamedMachine) {
	before := t.seen
	t.seen = make(map[string]map[string][]string)
	for _, o := range active {
		if name := o.Selection()[override.WithTag+agentproto.TagMachine]; name != "" {
			t.seen[name] = before[name]
			if before[name] == nil {
				t.seen[name] = make(map[string][]string)
			}
		}
	}
	if len(t.seen) == 0 {
		t.agents = agentIndex{}
		return nil
	}
	t.agents.update(snap.Members)
	for name, namesByIP := range t.seen {
		isNameInUse := false
		for ip, names := range t.agents.names {
			if slices.Contains(names, name) {
				isNameInUse = true
				// An agent renames its endpoints one at a time, so only the names from the first observation are kept.
				if namesByIP[ip] == nil {
					namesByIP[ip] = names
				}
			}
		}
		for ip, known := range namesByIP {
			served := machineNames(t.agents.byIP[ip], snap.Serves)
			i := slices.IndexFunc(served, func(current string) bool { return !slices.Contains(known, current) })
			if i >= 0 && !isNameInUse {
				renamed = append(renamed, RenamedMachine{Name: name, NewName: served[i], IP: ip})
			}
		}
	}
	slices.SortFunc(renamed, func(a, b RenamedMachine) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.IP, b.IP))
	})
	return renamed
}

// agentIndex groups the active endpoints that have a machine name by the address of their agent.
type agentIndex struct {
	members []*fleet.Member            // The members of the last update.
	byIP    map[string][]*fleet.Member // Each list is sorted by ID, and is not empty.
	names   map[string][]string        // The machine names in each list of byIP.
}

// update visits only the agents whose endpoints have changed. members must be sorted by ID.
func (x *agentIndex) update(members []*fleet.Member) {
	if x.byIP == nil {
		x.byIP = make(map[string][]*fleet.Member)
		x.names = make(map[string][]string)
	}
	removed, added := make(map[string][]*fleet.Member), make(map[string][]*fleet.Member)
	changed := make(map[string]bool)
	record := func(byIP map[string][]*fleet.Member, m *fleet.Member) {
		if m != nil && isNamedByAgent(m) {
			byIP[m.Registered.By] = append(byIP[m.Registered.By], m)
			changed[m.Registered.By] = true
		}
	}
	slicediff.SortedPointers(x.members, members, fleet.CompareIDs, func(prev, next *fleet.Member) {
		record(removed, prev)
		record(added, next)
	})
	x.members = members
	for ip := range changed {
		x.byIP[ip] = slicediff.Patch(x.byIP[ip], removed[ip], added[ip], fleet.CompareIDs)
		x.names[ip] = machineNames(x.byIP[ip], isNamedByAgent)
		if len(x.byIP[ip]) == 0 {
			delete(x.byIP, ip)
			delete(x.names, ip)
		}
	}
}

// isNamedByAgent reports whether m is an active endpoint that an agent has registered with a machine name.
func isNamedByAgent(m *fleet.Member) bool {
	isActiveViaAgent := m.Registered.Watched && !m.Registered.Refused && m.Liveness != fleet.Left
	return isActiveViaAgent && m.Endpoint.Tags[agentproto.TagMachine] != ""
}

// machineNames returns the different machine names of the members that match.
func machineNames(members []*fleet.Member, matches func(*fleet.Member) bool) (names []string) {
	for _, m := range members {
		if name := m.Endpoint.Tags[agentproto.TagMachine]; !slices.Contains(names, name) && matches(m) {
			names = append(names, name)
		}
	}
	return names
}
