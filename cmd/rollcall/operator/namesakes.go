package operator

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// A machine that is rebuilt joins with a new key. Its predecessor keeps the name, so the EDS server appends the start of
// that key to the new machine's name. This file keeps --machine from confusing the two.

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
		return isInFleet && isNamesake && !m.Joined.Before(named.Joined)
	})
	if !hasJoined || !hasNewer {
		return nil
	}
	var reachesNewer, missesNewer bool // The newer machine's agent may use the old name.
	for _, h := range hosts {
		isTagged := h.Tags.Further[agentproto.TagMachine] == name
		switch ip := h.IPAddress.String(); {
		case !isRunningEndpoint(h):
		case ip == newer.Address:
			reachesNewer = reachesNewer || isTagged
			missesNewer = missesNewer || !isTagged
		case isTagged, ip == named.Address && ownsItsAddress(named, machines):
			return nil
		}
	}
	if reachesNewer && !missesNewer {
		return nil
	}
	return fmt.Errorf("%s at %s has no running endpoint, and a newer machine with the same host name, %s, is at %s: "+
		"use --machine %[3]s, or drain the old machine by its IP address", name, named.Address, newer.Name, newer.Address)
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
