package joinserver

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

const (
	// A machine that is in use renews at least every 90 seconds. If it makes no contact for this long after another
	// machine has joined from its address, the other machine has replaced it.
	replacedAfter = 2 * time.Minute
	// How long the members of a machine may take to load a key after the machine has fetched it.
	keyReloadGrace = 10 * time.Second
	// How old a stored rotation that is not Automatic must be before the servers take it over.
	manualRotationTime = 3 * time.Minute
)

// Roster is an immutable index of the machines, which determines the machine that a member or a registration belongs
// to. Members and registrations do not carry a machine's key, so the Roster matches names and addresses. Names and
// addresses can be reused and shared, so the Roster attributes something to a revoked machine only if no other machine
// could be its owner.
type Roster struct {
	byAddress map[netip.Addr][]*Machine
	byName    map[string][]*Machine
	revoked   []*Machine
	servers   []*Machine // The machines with the role eds.
	lag       *keyLag    // Nil except in the Roster that a Lockout passes on.

	lastDeparture time.Time
}

func newRoster(machines []Machine) *Roster {
	r := &Roster{byAddress: make(map[netip.Addr][]*Machine), byName: make(map[string][]*Machine)}
	for i := range machines {
		m := &machines[i]
		r.byName[m.Name] = append(r.byName[m.Name], m)
		r.byAddress[m.Address] = append(r.byAddress[m.Address], m)
		for _, addr := range m.Addresses {
			if addr != m.Address {
				r.byAddress[addr] = append(r.byAddress[addr], m)
			}
		}
		if m.IsRevoked() {
			r.revoked = append(r.revoked, m)
		}
		if isServerMachine(m) {
			r.servers = append(r.servers, m)
		}
		r.lastDeparture = slices.MaxFunc([]time.Time{r.lastDeparture, m.RevokedAt, m.LeftAt}, time.Time.Compare)
	}
	return r
}

// LastDeparture returns when a machine last left the fleet or was revoked, or the zero time.
func (r *Roster) LastDeparture() time.Time { return r.lastDeparture }

// Revocations returns the number of revoked machines.
func (r *Roster) Revocations() int { return len(r.revoked) }

// IsRotating reports whether a revoked machine may still know a gossip key that the pool accepts.
func (r *Roster) IsRotating() bool { return slices.ContainsFunc(r.revoked, (*Machine).AwaitsRotation) }

// revokedWithNeighbours returns the revoked machines, and all others that share a name or an address with one of them.
// A server that knew only the revoked machines would attribute their neighbours' servers, members and registrations to
// them.
func (r *Roster) revokedWithNeighbours() []Machine {
	names := make(map[string]bool)
	addresses := make(map[netip.Addr]bool)
	for _, m := range r.revoked {
		names[m.Name] = true
		addresses[m.Address] = true
		for _, addr := range m.Addresses {
			addresses[addr] = true
		}
	}
	list := []Machine{}
	for name, namesakes := range r.byName {
		for _, m := range namesakes {
			if names[name] || addresses[m.Address] ||
				slices.ContainsFunc(m.Addresses, func(addr netip.Addr) bool { return addresses[addr] }) {
				list = append(list, *m)
			}
		}
	}
	return list
}

func anyMachine(*Machine) bool        { return true }
func isGossipMachine(m *Machine) bool { return m.Role.HasGossipKeys() }
func isServerMachine(m *Machine) bool { return m.Role == joinclient.EDS }

// owners returns the machines that could have started a process at addr at the given time, among those for which
// include returns true. A machine that has left is an owner only if it is revoked, because its credentials are gone
// unless somebody has copied them. The valid owners are those that are still in the fleet.
func (r *Roster) owners(
	now time.Time,
	addr netip.Addr,
	started time.Time,
	include func(*Machine) bool,
) (revoked, valid []*Machine) {
	all := r.byAddress[addr.Unmap()]
	for _, m := range all {
		tookOver := func(next *Machine) bool {
			return include(next) && started.After(next.JoinedAt) && m.isReplacedBy(now, next)
		}
		if !include(m) || slices.ContainsFunc(all, tookOver) {
			continue
		}
		switch {
		case m.IsRevoked():
			revoked = append(revoked, m)
		case !m.hasLeft():
			valid = append(valid, m)
		}
	}
	return revoked, valid
}

// isReplacedBy reports whether next has taken over the address of m, as opposed to sharing it.
func (m Machine) isReplacedBy(now time.Time, next *Machine) bool {
	if next.Address != m.Address || !next.JoinedAt.After(m.JoinedAt) {
		return false
	}
	if m.hasLeft() {
		return true
	}
	if m.IsRevoked() { // A revoked machine cannot renew, so the time since its revocation proves nothing.
		now = m.RevokedAt
	}
	return m.lastSeen().Before(next.JoinedAt) && now.Sub(next.JoinedAt) > replacedAfter
}

// lastSeen returns SeenAt. If no server has recorded that, the machine may be in use until its certificate expires.
func (m Machine) lastSeen() time.Time {
	if m.SeenAt.IsZero() {
		return m.CertExpiry
	}
	return m.SeenAt
}

// isLockedOut reports whether the servers have removed every gossip key that a revoked machine knows.
func (m Machine) isLockedOut() bool {
	return m.Rotation != nil && !m.Rotation.FinishedAt.IsZero() && m.KeysVersion < m.Rotation.Version
}

// AwaitsRotation reports whether m is revoked but may still know a gossip key that the pool accepts. For a revoked
// machine whose role has the gossip keys:
//
//	Its rotation                                      Result
//	None yet                                          true
//	Its new key was sent to the machine               true, because another rotation is needed
//	Finished                                          false (see isLockedOut)
//	Being completed by the servers                    true
//	Stored by 0.2.0, and not taken over yet           false
func (m Machine) AwaitsRotation() bool {
	if !m.IsRevoked() || !m.Role.HasGossipKeys() || m.isLockedOut() {
		return false
	}
	return m.Rotation == nil || m.Rotation.Automatic || m.KeysVersion >= m.Rotation.Version
}

// couldGossipAt reports whether a revoked machine still had access to the gossip pool at the given time.
func (m Machine) couldGossipAt(t time.Time) bool {
	switch {
	case m.AwaitsRotation():
		return true
	case m.isLockedOut():
		return t.Before(m.Rotation.FinishedAt)
	default:
		return t.Before(m.RevokedAt.Add(manualRotationTime))
	}
}

// hasLoaded reports whether the members of m have had time to load the key of rotation r.
func (m Machine) hasLoaded(now time.Time, r *Rotation) bool {
	return m.KeysVersion >= r.Version && now.Sub(m.KeysFetchedAt) >= keyReloadGrace
}

// memberOwners is like owners for a member of the gossip pool. It omits revoked machines that are already locked out.
func (r *Roster) memberOwners(now time.Time, member *fleet.Member) (revoked, valid []*Machine) {
	include := isGossipMachine
	if member.Role == fleet.RoleEDS {
		include = isServerMachine
	}
	revoked, valid = r.owners(now, member.Gossip.Addr(), member.Started, include)
	return slices.DeleteFunc(revoked, (*Machine).isLockedOut), valid
}

// IsCutOff reports whether a recent revocation explains why a member of the gossip pool has gone out of service. If
// another machine shares the member's address, the revocation is blamed only if gossip has declared the member dead and
// the member is no longer admitted.
func (r *Roster) IsCutOff(now time.Time, member *fleet.Member) bool {
	revoked, valid := r.owners(now, member.Gossip.Addr(), member.Started, isGossipMachine)
	isOnlyOwner := len(valid) == 0
	isExpelled := member.Liveness == fleet.Dead && member.Quarantine != ""
	gossipedRecently := func(m *Machine) bool { return m.couldGossipAt(now.Add(-manualRotationTime)) }
	return (isOnlyOwner || isExpelled) && slices.ContainsFunc(revoked, gossipedRecently)
}

// IsRevokedMember reports whether only a revoked machine can have started a member of the gossip pool.
func (r *Roster) IsRevokedMember(now time.Time, member *fleet.Member) bool {
	revoked, valid := r.owners(now, member.Gossip.Addr(), member.Started, isGossipMachine)
	return len(valid) == 0 && slices.ContainsFunc(revoked, func(m *Machine) bool { return m.couldGossipAt(member.Started) })
}

// IsRevokedServer reports whether an EDS server at addr runs on a revoked machine. A server's own certificate does not
// say which machine it is on.
func (r *Roster) IsRevokedServer(now time.Time, addr netip.Addr) bool {
	revoked, valid := r.owners(now, addr, now, isServerMachine)
	return len(revoked) > 0 && len(valid) == 0
}

// IsRevokedAgent reports whether an agent at addr runs on a revoked machine that still has the gossip key.
func (r *Roster) IsRevokedAgent(now time.Time, addr netip.Addr) bool {
	revoked, valid := r.owners(now, addr, now, isGossipMachine)
	return len(valid) == 0 && slices.ContainsFunc(revoked, (*Machine).AwaitsRotation)
}

// Registration is what a Roster needs to know about a registered endpoint.
type Registration struct {
	// The name in the registrar's certificate or token, or its IP address if the request came through an agent.
	By       string
	ByToken  bool // True if By is the name of an existing token.
	Endpoint netip.Addr
	Started  time.Time // When the endpoint was first registered.
	// The application has stopped renewing the registration, and no agent watches it.
	Abandoned bool
}

// IsFromRevoked reports whether a revoked machine made a registration. What identifies the machine depends on reg.By:
//
//	reg.By                           The machine is identified by
//	an agent's address               that address
//	the name of a machine            that name
//	a token's name, or anything else the endpoint's address
func (r *Roster) IsFromRevoked(now time.Time, reg Registration) bool {
	namesakes := r.byName[reg.By]
	if addr, err := netip.ParseAddr(reg.By); err == nil {
		// A machine whose host name is unusable is named after its address, so the name may be a certificate's too.
		fromAgent := r.cameThroughRevokedAgent(now, addr, reg)
		if fromAgent || len(namesakes) == 0 {
			return fromAgent
		}
	}
	if !reg.ByToken && len(namesakes) > 0 {
		return isFromRevokedNamesake(reg, namesakes)
	}
	// The registration was made with a token, which may have been removed since. A token does not identify a machine,
	// so the endpoint's address is used instead. A registration from after the revocation belongs to the current user of
	// that address, and so does one from after the machine's last contact, which is only known to within seenResolution.
	revoked, valid := r.owners(now, reg.Endpoint, reg.Started, anyMachine)
	return len(valid) == 0 && slices.ContainsFunc(revoked, func(m *Machine) bool {
		return reg.Started.Before(m.RevokedAt) && reg.Started.Before(m.lastSeen().Add(seenResolution))
	})
}

// isFromRevokedNamesake reports whether, of the machines with the name reg.By, only a revoked one could have made reg.
func isFromRevokedNamesake(reg Registration, namesakes []*Machine) bool {
	return slices.ContainsFunc(namesakes, func(m *Machine) bool {
		isValidAlternative := func(other *Machine) bool { return !other.IsRevoked() && other.couldHaveMade(reg, m) }
		return m.IsRevoked() && !slices.ContainsFunc(namesakes, isValidAlternative)
	})
}

// cameThroughRevokedAgent reports whether the agent at addr, which forwarded a registration, ran on a revoked machine.
func (r *Roster) cameThroughRevokedAgent(now time.Time, addr netip.Addr, reg Registration) bool {
	revoked, valid := r.owners(now, addr, reg.Started, isGossipMachine)
	return slices.ContainsFunc(revoked, func(m *Machine) bool {
		// At a shared address, the revoked machine's registrations are recognized by their renewals, which stop when
		// the old key is removed.
		stoppedWithOldKey := m.isLockedOut() && reg.Abandoned
		couldConnect := m.couldGossipAt(reg.Started) || r.lag.covers(m, reg.Started)
		return couldConnect && (len(valid) == 0 || stoppedWithOldKey)
	})
}

// couldHaveMade reports whether m could be the registrar of reg, rather than the revoked machine with the same name.
// That requires that m's certificate had not expired when the revoked machine joined.
func (m Machine) couldHaveMade(reg Registration, revoked *Machine) bool {
	switch {
	case m.CertExpiry.Before(revoked.JoinedAt):
		return false
	case reg.Started.After(m.JoinedAt):
		return true
	default: // An application that outlived the old certificate may be renewing with the new one.
		return m.JoinedAt.Before(revoked.RevokedAt) && !reg.Abandoned
	}
}
