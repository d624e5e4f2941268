package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// RenamedMachine is a drained machine whose endpoints are back in service, because its agent now uses another name.
type RenamedMachine struct {
	Name, NewName, IP string
	Until             time.Time // When the drain expires, or zero.
}

// RenamedContainer is a container that has escaped a drain, an exclusion or a pin, because it or its machine has a new name.
type RenamedContainer struct {
	Override      override.Override
	Name, NewName string // As NAME@MACHINE.
}

// Renames lists what has escaped its override by getting a new name.
type Renames struct {
	Machines   []RenamedMachine
	Containers []RenamedContainer
}

// RenameTracker notices when an override stops applying because its machine or container has a new name. One Snapshot
// cannot tell a rename from a removal, so the tracker remembers what each name referred to. The zero value is ready for
// use. It is not safe for concurrent use.
type RenameTracker struct {
	// For each drained name and each address that had it, the names that were in use at that address at the time. A
	// machine can have several agents with different names.
	seen   map[string]map[string][]string
	agents agentIndex // Empty while no machine is drained.

	containers map[containerRef]*registry.Endpoint // The container that each name referred to, as it was last seen.
}

// containerRef is the name of a container in one override.
type containerRef struct {
	override override.Key
	name     string
}

// Observe compares a Snapshot with the earlier ones.
func (t *RenameTracker) Observe(snap *registry.Snapshot, active []override.Override) Renames {
	return Renames{Machines: t.observeMachines(snap, active), Containers: t.observeContainers(snap, active)}
}

// observeContainers returns the renamed containers that get traffic despite a drain or an exclusion, or none despite a pin.
func (t *RenameTracker) observeContainers(snap *registry.Snapshot, active []override.Override) (renamed []RenamedContainer) {
	before := t.containers
	t.containers = make(map[containerRef]*registry.Endpoint, len(before))
	for _, o := range active {
		isPin := o.Mode == override.Pin
		if !isPin && !o.State.TakesOut() {
			continue
		}
		svc, _ := snap.Find(o.Service)
		for _, name := range registry.NamedContainers(o) {
			ref := containerRef{o.Key, name}
			current := findAgain(&svc, before[ref])
			// A pin has what it asks for once a new container has the name, but a drain has still lost the original.
			if current == nil || (isPin && current.Container != name) {
				current = cmp.Or(svc.FindContainer(name), current)
			}
			t.containers[ref] = cmp.Or(current, before[ref])
			if current != nil && current.Container != name && hasEscaped(&svc, current, isPin) {
				renamed = append(renamed, RenamedContainer{Override: o, Name: name, NewName: current.Container})
			}
		}
	}
	return renamed
}

// hasEscaped reports whether a container's new name has put it into service or, under a pin, has taken it out.
func hasEscaped(svc *registry.Service, container *registry.Endpoint, isPin bool) bool {
	isServed := svc.EndpointsAt(container.Addr)[0].Served // A manual entry may be served in the container's place.
	if !isPin {
		return isServed
	}
	return !isServed && container.IsHealthy() && !container.IsTakenOut()
}

// findAgain returns the running container that was last seen as prev, or nil. A container keeps its registration when it
// is renamed. When it restarts, it keeps its own name and its IP address, even if its machine has been renamed.
func findAgain(svc *registry.Service, prev *registry.Endpoint) *registry.Endpoint {
	if prev == nil {
		return nil
	}
	isRunning := func(e *registry.Endpoint) bool { return e != nil && e.Container != "" && !e.HasLostPort }
	if e := svc.FindCurrent(prev); isRunning(e) {
		return e
	}
	if e := svc.FindContainer(prev.Container); e != nil {
		return e
	}
	name, _, _ := strings.Cut(prev.Container, "@")
	for _, e := range svc.Endpoints {
		if isRunning(e) && e.Addr.Addr() == prev.Addr.Addr() && strings.HasPrefix(e.Container, name+"@") {
			return e
		}
	}
	return nil
}

// observeMachines returns the drained machines that have been renamed. It recognises a machine by its agent's address.
func (t *RenameTracker) observeMachines(snap *registry.Snapshot, active []override.Override) (renamed []RenamedMachine) {
	before := t.seen
	t.seen = make(map[string]map[string][]string)
	expiries := make(map[string]time.Time)
	for _, o := range active {
		if name := o.Selection()[override.WithTag+agentproto.TagMachine]; name != "" {
			expiries[name] = o.Until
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
	getsTraffic := func(m *fleet.Member) bool {
		svc, _ := snap.Find(m.Service)
		isServedInItsPlace := func(e *registry.Endpoint) bool { return e.Served && e.Source == registry.Manual }
		isListed := !registry.HasEnded(m) && slices.ContainsFunc(svc.EndpointsAt(m.Endpoint.Addr), isServedInItsPlace)
		return isListed || snap.Serves(m)
	}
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
			served := machineNames(t.agents.byIP[ip], getsTraffic)
			i := slices.IndexFunc(served, func(current string) bool { return !slices.Contains(known, current) })
			if i >= 0 && !isNameInUse {
				renamed = append(renamed, RenamedMachine{Name: name, NewName: served[i], IP: ip, Until: expiries[name]})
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
