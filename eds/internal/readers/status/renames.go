package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// RenamedMachine is a drained machine whose endpoints are back in service, because its agent now uses another name.
type RenamedMachine struct{ Name, NewName, IP string }

// RenameTracker notices when the drain of a machine stops applying. A drain selects by name, so the tracker remembers
// the addresses of the agents that had that name. The zero value is ready for use. It is not safe for concurrent use.
type RenameTracker struct {
	// For each drained name and each address that had it, the names that were in use at that address at the time. A
	// machine can have several agents with different names.
	seen map[string]map[string][]string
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
		return nil
	}
	live, served := machineNamesByIP(snap)
	for name, namesByIP := range t.seen {
		isNameInUse := false
		for ip, names := range live {
			if slices.Contains(names, name) {
				isNameInUse = true
				// An agent renames its endpoints one at a time, so only the names from the first observation are kept.
				if namesByIP[ip] == nil {
					namesByIP[ip] = names
				}
			}
		}
		for ip, known := range namesByIP {
			i := slices.IndexFunc(served[ip], func(current string) bool { return !slices.Contains(known, current) })
			if i >= 0 && !isNameInUse {
				renamed = append(renamed, RenamedMachine{Name: name, NewName: served[ip][i], IP: ip})
			}
		}
	}
	slices.SortFunc(renamed, func(a, b RenamedMachine) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.IP, b.IP))
	})
	return renamed
}

// machineNamesByIP returns, for each agent's address, the machine names of its active endpoints and of those in service.
func machineNamesByIP(snap *registry.Snapshot) (live, served map[string][]string) {
	live = make(map[string][]string)
	served = make(map[string][]string)
	for _, m := range snap.Members {
		name := m.Endpoint.Tags[agentproto.TagMachine]
		ip := m.Registered.By
		isActiveViaAgent := m.Registered.Watched && !m.Registered.Refused && m.Liveness != fleet.Left
		if !isActiveViaAgent || name == "" {
			continue
		}
		if !slices.Contains(live[ip], name) {
			live[ip] = append(live[ip], name)
		}
		if !slices.Contains(served[ip], name) && snap.Serves(m) {
			served[ip] = append(served[ip], name)
		}
	}
	return live, served
}
