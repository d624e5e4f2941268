package joinserver

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// This file decides, without any I/O, whether a gossip key rotation may go ahead.

// deadMemberGrace is how long a member that has dropped out of the pool holds up a rotation, because it may only be
// paused.
const deadMemberGrace = 15 * time.Second

// Holdup is a member or a machine that a rotation is waiting for.
type Holdup struct {
	Member   uuid.UUID // Zero for a machine that has not loaded the key since a restore.
	Address  netip.Addr
	Machines []string // The machines at that address that are not revoked.
	Answered bool     // It has reported its keys. Otherwise it is unreachable.
}

// poolKeys holds the fingerprints that each member has reported, primary first.
type poolKeys map[uuid.UUID][]string

// revokedMembers returns the members that can only belong to revoked machines, apart from self.
func (r *Roster) revokedMembers(now time.Time, members []*fleet.Member, self uuid.UUID) map[uuid.UUID]bool {
	ids := make(map[uuid.UUID]bool)
	for _, m := range members {
		if revoked, valid := r.memberOwners(now, m); len(revoked) > 0 && len(valid) == 0 && m.ID != self {
			ids[m.ID] = true
		}
	}
	return ids
}

// planSwitch decides whether the pool can switch to the key of target. holdups lists the members that the switch would
// lock out although they may belong to a valid machine. leftBehind holds the members of revoked machines, which the
// rotation is meant to lock out. For each member that has not left, the first row that matches applies:
//
//	Member                                                                     Result
//	It can only belong to a revoked machine                                    left behind
//	It has the new key                                                         ready
//	It lacks a key that the valid machines at its shared address have loaded   left behind, unless an EDS server
//	It is alive                                                                holdup
//	It is dead, and its machine has the key                                    ready
//	It is dead, and an earlier rotation has locked it out                      ignored
//	It died less than deadMemberGrace ago                                      holdup
//	It died earlier                                                            holdup only if most machines look dead
func (r *Roster) planSwitch(
	now time.Time,
	target *Rotation,
	members []*fleet.Member,
	keys poolKeys,
	self uuid.UUID,
) (holdups []Holdup, leftBehind map[uuid.UUID]bool) {
	leftBehind = r.revokedMembers(now, members, self)
	var longDead []Holdup
	aliveAt := make(map[netip.Addr]bool)
	deadAt := make(map[netip.Addr]bool)
	for _, m := range members {
		if leftBehind[m.ID] || m.Liveness == fleet.Left {
			continue
		}
		revoked, valid := r.memberOwners(now, m)
		validOwnersHaveKey := len(valid) > 0 &&
			!slices.ContainsFunc(valid, func(o *Machine) bool { return !o.hasLoaded(now, target) })
		reported, answered := keys[m.ID]
		holdup := Holdup{Member: m.ID, Address: m.Gossip.Addr(), Machines: machineNames(valid), Answered: answered}
		if m.Liveness == fleet.Alive {
			aliveAt[holdup.Address] = true
		}
		// A member that shares its address with a revoked machine would have the key by now if it belonged to a valid one.
		isRevokedIfKeyMissing := len(revoked) > 0 && validOwnersHaveKey && m.Role != fleet.RoleEDS
		switch {
		case slices.Contains(reported, target.Fingerprint): // It is ready.
		case answered && isRevokedIfKeyMissing:
			leftBehind[m.ID] = true
		case m.Liveness == fleet.Alive:
			holdups = append(holdups, holdup)
		case validOwnersHaveKey: // If it returns, it finds the key in its machine's directory.
		case len(valid) == 0 && r.hadRevokedOwner(now, m): // An earlier rotation has locked it out.
		case now.Sub(m.Since) < deadMemberGrace:
			holdups = append(holdups, holdup)
		default:
			longDead = append(longDead, holdup)
			deadAt[holdup.Address] = true
		}
	}
	for addr := range aliveAt {
		delete(deadAt, addr)
	}
	// If most machines look dead, this server may be the one that is cut off, and it would lock out all of them.
	if len(deadAt) > len(aliveAt) {
		holdups = append(holdups, longDead...)
	}
	return holdups, leftBehind
}

// machinesWithoutKey returns the upstream machines that may not have loaded the key of target. Soon after a restore,
// their members can be in service although gossip cannot reach them, and removing a key would remove their endpoints.
func (r *Roster) machinesWithoutKey(now time.Time, target *Rotation) (holdups []Holdup) {
	for _, name := range slices.Sorted(maps.Keys(r.byName)) {
		for _, m := range r.byName[name] {
			canRenew := m.isInFleet() && now.Before(m.CertExpiry)
			if m.Role == joinclient.Upstream && canRenew && !m.hasLoaded(now, target) {
				holdups = append(holdups, Holdup{Address: m.Address, Machines: []string{name}})
			}
		}
	}
	return holdups
}

func (r *Roster) hadRevokedOwner(now time.Time, member *fleet.Member) bool {
	revoked, _ := r.owners(now, member.Gossip.Addr(), member.Started, isGossipMachine)
	return len(revoked) > 0
}

// pendingMembers returns the live members, except those in skip, that did not answer or for whose keys isPending
// returns true.
func pendingMembers(
	members []*fleet.Member,
	skip map[uuid.UUID]bool,
	keys poolKeys,
	isPending func(fingerprints []string) bool,
) (holdups []Holdup) {
	for _, m := range members {
		if m.Liveness != fleet.Alive || skip[m.ID] {
			continue
		}
		reported, answered := keys[m.ID]
		if len(reported) == 0 || isPending(reported) {
			holdups = append(holdups, Holdup{Member: m.ID, Address: m.Gossip.Addr(), Answered: answered})
		}
	}
	return holdups
}

func machineNames(machines []*Machine) (names []string) {
	for _, m := range machines {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return names
}

// awaitingRotation returns the revoked machines that may still know a gossip key that the pool accepts.
func (r *Roster) awaitingRotation() (machines []*Machine) {
	for _, m := range r.revoked {
		if m.AwaitsRotation() {
			machines = append(machines, m)
		}
	}
	return machines
}

// isKeyExposed reports whether a revoked machine may know the key of target, the newest rotation. That happens if the
// machine fetched the key from a server that had not received the revocation yet, or if its revocation has no rotation
// yet. target is nil only if no machine has a rotation.
func (r *Roster) isKeyExposed(target *Rotation) bool {
	return slices.ContainsFunc(r.awaitingRotation(), func(m *Machine) bool {
		return m.Rotation == nil || m.KeysVersion >= target.Version
	})
}
