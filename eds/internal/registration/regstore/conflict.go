package regstore

import (
	"cmp"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// This file decides between two versions of the record for one address. It has no clock and no I/O, and its result does
// not depend on which server has which version.
//
// The holder is the process that has registered the address. A claim is the request with which it became the holder
// (History.Claimed), and a statement is any request that specifies the record's contents (History.Stated). An
// observation is something that a server has concluded by itself, such as that a renewal is overdue.
//
// The rules, in order:
//
//  1. Between two sessions of one agent, the later session wins.
//  2. A deregistration wins against the registration that it applies to.
//  3. The later claim to the address wins.
//  4. The later statement of the contents wins.
//  5. Only between versions with the same statement do observations decide. An ended registration wins against an
//     active one, and otherwise the later stamp wins.
//
// The winner may then take over parts of the loser's contents. See parts.go.

// version is a registration together with its service, which would otherwise have to be decoded from the metadata.
type version struct {
	Registration
	service string
}

// isDeleted reports whether a request has deregistered the holder of v, even if its State does not say so yet.
func (v version) isDeleted() bool { return v.hasEnded(v.service, v.Instance, v.Claimed) }

// resolve returns the version that wins, with the deregistrations of both versions in its History. The result may still
// have an active State although isDeleted is true, and the caller must then end the registration.
func resolve(a, b version) version {
	a.Ends = mergeEnds(a.Ends, b.Ends)
	b.Ends = a.Ends
	winner, loser := a, b
	if compareVersions(a, b) < 0 {
		winner = b
		loser = a
	}
	// Rules 1 and 2 can let the version with the earlier stamps win. The winner inherits the later stamps, so that it
	// also wins against every version that the loser would have beaten at another server.
	if winner.hasSameHolder(loser) || winner.isOtherSessionOf(loser) {
		winner.Claimed = replica.Later(winner.Claimed, loser.Claimed)
		winner.Stated = replica.Later(winner.Stated, loser.Stated)
	} else if winner.ID != loser.ID && !winner.isDeleted() {
		// The name of an instance may be used again once another process has had the address.
		winner.Ends = slices.DeleteFunc(slices.Clone(winner.Ends), func(end End) bool {
			return end.At.Compare(winner.Claimed) < 0
		})
	}
	return winner
}

// compareVersions returns a positive number if a wins, and a negative number if b does.
func compareVersions(a, b version) int {
	if a.isOtherSessionOf(b) {
		return cmp.Compare(a.Session, b.Session)
	}
	// A check update counts as a statement only if the parts are merged afterwards. Otherwise it would make all the
	// other contents of its version win too, although they may be outdated.
	if a.canMergePartsWith(b) {
		a.Stated = a.lastStatement()
		b.Stated = b.lastStatement()
	}
	byClaim, byStatement := a.Claimed.Compare(b.Claimed), a.Stated.Compare(b.Stated)
	switch {
	case !a.hasSameHolder(b): // Rules 3 to 5 apply.
	case a.deregisters(b), b.deregisters(a): // Rule 2: the deregistration wins by its finality.
		byClaim, byStatement = 0, 0
	case a.State.isDeregistered() || b.State.isDeregistered(): // The holder may have registered again.
	case a.wasObservedAfter(b), b.wasObservedAfter(a): // Rule 5: the observation applies to both versions.
		byClaim, byStatement = 0, 0
	default: // Rule 4: a holder does not compete with itself for the address.
		byClaim = 0
	}
	return cmp.Or(byClaim, byStatement, cmp.Compare(a.State.finality(), b.State.finality()), a.Stamp.Compare(b.Stamp))
}

// hasSameHolder reports whether both versions describe the same run of an application. A named instance may have two
// IDs, if it has registered at two servers that could not reach each other.
func (v version) hasSameHolder(other version) bool {
	if v.Instance != other.Instance || v.service != other.service {
		return false
	}
	return v.ID == other.ID || v.Instance != ""
}

// isOtherSessionOf reports whether the versions come from different sessions of the same agent.
func (v version) isOtherSessionOf(other version) bool {
	bothViaAgent := v.ViaAgent && other.ViaAgent
	return bothViaAgent && v.Session != other.Session && v.agentKey() == other.agentKey()
}

// deregisters reports whether v is the deregistration of other, which has the same holder. An instance never registers
// again, so its renewals do not undo that, however late they are.
func (v version) deregisters(other version) bool {
	switch {
	case !v.State.isDeregistered():
		return false
	case other.isDeleted():
		return true
	case v.ID != other.ID:
		return false
	default:
		return other.State.isDeregistered() || v.Instance != ""
	}
}

// wasObservedAfter reports whether v is an observation about the same contents as other, made after the last request
// for other. Both versions must have the same holder. Such an observation applies to other too. The server that made it
// only lacks that request because renewals are not replicated.
func (v version) wasObservedAfter(other version) bool {
	if v.State == Renewed {
		return false
	}
	lacksRequest := v.Stated.Compare(other.Stated) < 0
	isLaterThanRequest := v.Since.UnixMilli() > other.Stated.Wall
	return lacksRequest && isLaterThanRequest && v.hasSameContent(other.Registration)
}

// finality ranks the states from which a registration never becomes active again. All other states rank lowest, as -1.
// That includes Lost, because the server that receives the renewals can restore a lost registration.
func (s State) finality() int {
	return slices.Index([]State{Gone, Leaving, Left}, s)
}
