package operator

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// A machine that is rebuilt joins with a new key. Its predecessor keeps the name, so the EDS server appends the start of
// that key to the new machine's name. This file keeps --machine from confusing the two, and markReplaced in the
// console's lib/machines.js does the same for the Drain button.

// hostNameOf returns the name that m asked for when it joined.
func hostNameOf(m client.Machine) string {
	return strings.TrimSuffix(m.Name, "-"+m.Key[:min(8, len(m.Key))])
}

// lastToJoin returns the newest of the machines that match.
func lastToJoin(machines []client.Machine, matches func(client.Machine) bool) (last client.Machine, found bool) {
	for _, m := range machines {
		if matches(m) && (!found || m.Joined.After(last.Joined)) {
			last, found = m, true
		}
	}
	return last, found
}

// requireNotRebuilt returns an error if a drain of the named machine would miss the machine that has replaced it. Two
// running machines may share a host name, so a machine with a running endpoint does not count as replaced.
func requireNotRebuilt(name string, machines []client.Machine, hosts []client.Host) error {
	named, hasJoined := lastToJoin(machines, func(m client.Machine) bool { return m.Name == name })
	newer, hasNewer := lastToJoin(machines, func(m client.Machine) bool {
		isInFleet := m.Revoked == nil && m.Left.IsZero()
		isNamesake := m.Name != name && hostNameOf(m) == hostNameOf(named)
		return isInFleet && isNamesake && !m.Joined.Before(named.Joined) && drainMisses(name, m, machines, hosts)
	})
	if !hasJoined || !hasNewer {
		return nil
	}
	for _, h := range hosts {
		// The newer machine's agent may use the old name.
		if isRunningEndpoint(h) && h.IPAddress.String() != newer.Address && isOnMachine(h, named, machines) {
			return nil
		}
	}
	advice := "use --machine " + newer.Name
	if named.Address != newer.Address {
		advice += ", or drain the old machine by its IP address"
	}
	return fmt.Errorf("%s at %s has no running endpoint, and a newer machine with the same host name, %s, is at %s: %s",
		name, named.Address, newer.Name, newer.Address, advice)
}

// drainMisses reports whether m has a running endpoint that a drain of another machine's name leaves in service.
func drainMisses(name string, m client.Machine, machines []client.Machine, hosts []client.Host) bool {
	return slices.ContainsFunc(hosts, func(h client.Host) bool {
		return isRunningEndpoint(h) && h.Tags.Further[agentproto.TagMachine] != name && isOnMachine(h, m, machines)
	})
}

func isOnMachine(h client.Host, m client.Machine, machines []client.Machine) bool {
	isAtAddress := h.IPAddress.String() == m.Address && ownsItsAddress(m, machines)
	return isAtAddress || h.Tags.Further[agentproto.TagMachine] == m.Name
}

// isRunningEndpoint reports whether an endpoint shows that its machine is running.
func isRunningEndpoint(h client.Host) bool {
	return !slices.Contains([]string{"dead", "left", "silent", "refusing", "unprobed"}, h.State)
}

func ownsItsAddress(m client.Machine, machines []client.Machine) bool {
	return slices.Contains(addressesByName(machines)[m.Name], m.Address)
}

// formerAddresses returns the last address of a machine that is revoked or was rebuilt in place. It returns none if an
// unrelated machine has that address now, because a drain there may be meant for that machine.
func formerAddresses(name string, machines []client.Machine) []string {
	named, hasJoined := lastToJoin(machines, func(m client.Machine) bool { return m.Name == name })
	isReused := slices.ContainsFunc(machines, func(m client.Machine) bool {
		return m.Address == named.Address && hostNameOf(m) != hostNameOf(named) && ownsItsAddress(m, machines)
	})
	if !hasJoined || isReused {
		return nil
	}
	return []string{named.Address}
}
