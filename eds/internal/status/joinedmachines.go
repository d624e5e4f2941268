package status

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// rotationOverdueAfter is how long a key rotation may take before it is a problem. Machines renew once a minute.
const rotationOverdueAfter = 3 * time.Minute

// JoinedMachines describes the machines that have joined by invitation.
type JoinedMachines struct {
	Rotation KeyRotation
	Expiring []ExpiringMachine
	// When this server started without its database, if it has failed to get the revocations from another server.
	RevocationsLostSince time.Time
}

// KeyRotation is the replacement of a gossip key that revoked machines know.
type KeyRotation struct {
	Revoked []string  // The machines' names. Empty if no rotation is in progress.
	Since   time.Time // When the first of them was revoked.
	Key     string    // The fingerprint of the new key.
	Holdups []RotationHoldup
}

// RotationHoldup is a member or a machine that a KeyRotation is waiting for. A KeyRotation never has both kinds.
type RotationHoldup struct {
	Member   uuid.UUID // Zero for a machine that has not loaded the key since a restore.
	Address  netip.Addr
	Machines []string // The machines at that address that are not revoked.
	Answered bool     // It has reported its keys. Otherwise it is unreachable.
}

// ExpiringMachine is a machine that is in use although its certificate expires soon or has expired.
type ExpiringMachine struct {
	Name    string
	Address netip.Addr
	Expires time.Time
	Unsaved bool // A server has issued a newer certificate, which the machine does not use.
}

func (s *statusBuilder) checkJoinedMachines(now time.Time, machines JoinedMachines) {
	s.checkKeyRotation(now, machines.Rotation)
	for _, m := range machines.Expiring {
		s.addProblem(finding.KindMachineExpiring, describeExpiringMachine(now, m))
	}
	if since := machines.RevocationsLostSince; !since.IsZero() {
		s.addProblem(finding.KindRevocationsLost, dismissible(finding.KindRevocationsLost, client.Finding{
			Since: since,
			Symptom: "this server started with an empty database and cannot reach another EDS server that has the data, so " +
				"routes, logins, other overrides and revocations may have been lost",
			Advice: "it does not renew machines that it does not know, or accept changes from operators' machines, " +
				"until such a server answers; if none will, restore a backup; " +
				"without one, repeat the revocations and dismiss this, both on the server's own machine",
			Command: "rollcall machines",
		}))
	}
}

// checkKeyRotation adds a note while a revoked machine still has the gossip key, and a problem if that lasts too long.
func (s *statusBuilder) checkKeyRotation(now time.Time, r KeyRotation) {
	if len(r.Revoked) == 0 {
		return
	}
	f := client.Finding{
		Since: r.Since,
		Symptom: fmt.Sprintf("the gossip key is being replaced to lock out %s, whose upstreams can get traffic until then",
			joinFirst(maxListedPerKind, r.Revoked)),
		Command: "rollcall keys list",
	}
	if len(r.Holdups) > 0 {
		var members []string
		for _, h := range r.Holdups {
			members = append(members, h.String())
		}
		f.Advice = joinClauses(f.Advice, "waiting for "+joinFirst(maxListedPerKind, members))
	}
	if now.Sub(r.Since) < rotationOverdueAfter {
		s.addNote(alwaysListed, finding.KindRevoking, f)
		return
	}
	if len(r.Holdups) > 0 && r.Holdups[0].Member != uuid.Nil {
		f.Advice = joinClauses(f.Advice, "run rollcall join on their machines, or continue without those members")
		f.Then = "rollcall keys use " + r.Key + " --without " + r.Holdups[0].Member.String()
		for _, h := range r.Holdups[1:min(len(r.Holdups), maxListedPerCause)] {
			f.Then += "," + h.Member.String()
		}
	}
	s.addProblem(finding.KindRotationHeld, f)
}

// String describes the member and why the rotation waits for it.
func (h RotationHoldup) String() string {
	owner := "not a joined machine"
	if len(h.Machines) > 0 {
		owner = "machine " + strings.Join(h.Machines[:min(len(h.Machines), maxListedPerKind)], " or ")
	}
	if h.Member == uuid.Nil {
		return fmt.Sprintf("%s at %s, which has not loaded the new key since the restore", sanitize.Clean(owner), h.Address)
	}
	reason := "does not answer"
	if h.Answered {
		reason = "lacks the new key"
	}
	return fmt.Sprintf("member %s at %s (%s), which %s", h.Member, h.Address, sanitize.Clean(owner), reason)
}

func describeExpiringMachine(now time.Time, m ExpiringMachine) client.Finding {
	left := m.Expires.Sub(now)
	state, advice := "expires in "+formatDays(left.Abs())+" and is not being renewed", "run rollcall join there to see why"
	switch {
	case left <= 0:
		state, advice = "expired "+formatDays(left.Abs())+" ago", "join it again with a new invitation, or revoke it"
	case m.Unsaved:
		state, advice = "expires in "+formatDays(left)+", and it has not saved the new one", "check its disk and its directory"
	}
	return client.Finding{
		Name:    m.Name,
		Symptom: fmt.Sprintf("the certificate of machine %s (%s) %s", sanitize.Name(m.Name), m.Address, state),
		Advice:  advice,
		Command: "rollcall machines",
	}
}
