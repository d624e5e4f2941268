package joinserver

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// Invitation authorises machines to join. It is unlocked by a random secret, of which the server stores only the hash.
// The token that an operator copies to the new machine contains that secret and the hash of the fleet's CA certificate.
//
// Only the server that created an invitation accepts it, so that it cannot be used twice at servers that are
// partitioned from each other. The JSON names differ from the field names because they are the stored format.
type Invitation struct {
	ID         string          `json:"ID"` // For display: the first characters of the secret's hash.
	Role       joinclient.Role `json:"Role"`
	CreatedBy  string          `json:"By"`              // Who created the invitation.
	CreatorKey string          `json:"Maker,omitempty"` // Key ID of the creator's machine, if any.
	ExpiresAt  time.Time       `json:"Until"`
	MaxUses    int             `json:"Most"`          // Limit on the number of machines.
	From       netip.Addr      `json:"From,omitzero"` // If set, only the machine at this address may use the invitation.
	Uses       []Use           `json:"Used"`
	// Who cancelled the invitation, if anyone. Cancelling also sets ExpiresAt.
	CancelledBy string `json:"CancelledBy,omitempty"`
	// Whether the machines that use it may receive the sites' private keys.
	HTTPS bool `json:"HTTPS,omitempty"`
}

// Use records that a machine has redeemed an invitation.
type Use struct {
	// The machine's key ID, a hash of its public key. The same key may redeem the invitation again, in case the
	// response was lost.
	Key     string     `json:"Key"`
	Name    string     `json:"Name"`
	Address netip.Addr `json:"Address"`
	At      time.Time  `json:"At"`
}

// Defaults and limits for invitations.
const (
	DefaultInvitationTTL = time.Hour
	MaxEDSInvitationTTL  = 10 * time.Minute // Short, because the EDS role receives the CA's private key.
	maxInvitationTTL     = 30 * day
	maxInvitationUses    = 1000
)

// Check returns an error if the invitation or its ttl is not allowed.
func (i Invitation) Check(ttl time.Duration) error {
	switch {
	case !slices.Contains(joinclient.Roles, i.Role):
		return fmt.Errorf("role %q is not one of %v", i.Role, joinclient.Roles)
	case ttl <= 0 || ttl > maxInvitationTTL:
		return fmt.Errorf("the invitation's lifetime is %s: it must be positive and at most %s", ttl, maxInvitationTTL)
	case i.MaxUses < 1 || i.MaxUses > maxInvitationUses:
		return fmt.Errorf("the invitation is for %d uses: want 1 to %d", i.MaxUses, maxInvitationUses)
	case i.Role == joinclient.EDS && !i.From.IsValid():
		return errors.New("an EDS server gets the key of the fleet's CA: specify its IP address with --from")
	case i.Role == joinclient.EDS && (ttl > MaxEDSInvitationTTL || i.MaxUses > 1):
		return fmt.Errorf("an EDS server gets the key of the fleet's CA: the invitation must be for one use, within %s",
			MaxEDSInvitationTTL)
	}
	return nil
}

// ErrFull means that the limit on invitations or machines has been reached.
var ErrFull = errors.New("there are too many already")

// Invite creates an invitation that is valid for ttl, and returns its secret. Only the secret's hash is stored.
func (s *Store) Invite(i Invitation, ttl time.Duration) (secret [16]byte, created Invitation, err error) {
	_, _ = rand.Read(secret[:]) // crypto/rand.Read never fails.
	now := time.Now()
	secretHash := hashSecret(secret[:])
	i.ID = secretHash[:6]
	i.ExpiresAt = now.Add(ttl).UTC()
	s.lockForChange()
	defer s.unlockAfterChange()
	retention := day // Expired invitations are kept this long, so that a late caller gets a helpful error.
	if len(s.invitations) >= maxInvitations {
		retention = 0
	}
	var expired []string
	for secretHash, i := range s.invitations {
		if now.After(i.ExpiresAt.Add(retention)) {
			expired = append(expired, secretHash)
		}
	}
	if len(s.invitations)-len(expired) >= maxInvitations {
		return secret, i, fmt.Errorf("%w: %d invitations", ErrFull, maxInvitations)
	}
	if err := s.saveInvitation(secretHash, i, expired...); err != nil {
		return secret, i, err
	}
	for _, secretHash := range expired {
		delete(s.invitations, secretHash)
	}
	return secret, i, nil
}

func hashSecret(secret []byte) string {
	sum := sha256.Sum256(secret)
	return hex.EncodeToString(sum[:])
}

// saveInvitation writes an invitation to disk and deletes the expired ones. The caller must have called lockForChange.
func (s *Store) saveInvitation(secretHash string, i Invitation, expired ...string) error {
	err := s.writeToDisk(func(tx *bbolt.Tx) error {
		return invitationTable.Write(tx, map[string]Invitation{secretHash: i}, expired)
	})
	if err != nil {
		return fmt.Errorf("write an invitation: %w", err)
	}
	s.invitations[secretHash] = i
	return nil
}

// isOpen reports whether a new machine could join with i. It mirrors the checks in Redeem.
func (s *Store) isOpen(i Invitation, now time.Time) bool {
	if i.CancelledBy != "" || now.After(i.ExpiresAt) || len(i.Uses) >= i.MaxUses {
		return false
	}
	isByRevoked := func(u Use) bool { return s.IsRevoked(u.Key) }
	return !s.IsRevoked(i.CreatorKey) && !slices.ContainsFunc(i.Uses, isByRevoked)
}

// OpenInvitations returns this server's invitations with which a machine can still join, in no particular order.
func (s *Store) OpenInvitations(now time.Time) (open []Invitation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.invitations {
		if s.isOpen(i, now) {
			open = append(open, i)
		}
	}
	return open
}

// CancelInvitation cancels the open invitation with the given ID. IDs are short and may collide, in which case all
// invitations with that ID are cancelled.
func (s *Store) CancelInvitation(id, by string, now time.Time) (cancelled Invitation, found bool, err error) {
	s.lockForChange()
	defer s.unlockAfterChange()
	for secretHash, i := range s.invitations {
		if i.ID != id || !s.isOpen(i, now) {
			continue
		}
		i.CancelledBy = by
		i.ExpiresAt = now.UTC()
		if err := s.saveInvitation(secretHash, i); err != nil {
			return i, true, err
		}
		cancelled, found = i, true
	}
	return cancelled, found, nil
}

// RejectedError explains why a token was not accepted. It is safe to show to the caller, who has the token.
type RejectedError string

func (r RejectedError) Error() string { return string(r) }

const inviteAgainHint = "run `rollcall invite` again"

// Redeem checks an invitation's secret and records the use on disk. It returns the invitation and the name assigned to
// the machine.
func (s *Store) Redeem(secret []byte, u Use) (i Invitation, name string, err error) {
	s.lockForChange()
	defer s.unlockAfterChange()
	secretHash := hashSecret(secret)
	i, known := s.invitations[secretHash]
	isRetry := slices.ContainsFunc(i.Uses, func(prev Use) bool { return prev.Key == u.Key })
	switch {
	case !known:
		return i, "", RejectedError(
			"this server did not create the invitation: join at the server that did, or " + inviteAgainHint)
	case i.CancelledBy != "":
		return i, "", RejectedError(fmt.Sprintf("the invitation was cancelled by %s: %s", i.CancelledBy, inviteAgainHint))
	case u.At.After(i.ExpiresAt):
		return i, "", RejectedError(fmt.Sprintf("the invitation expired at %s: %s",
			i.ExpiresAt.Format(time.RFC3339), inviteAgainHint))
	case i.From.IsValid() && i.From != u.Address:
		return i, "", RejectedError(
			fmt.Sprintf("the invitation is for the machine at %s, but the request comes from %s", i.From, u.Address))
	case s.machines.Get(u.Key).IsRevoked():
		return i, "", RejectedError(
			"this machine was revoked: run `rollcall leave` on it to remove its key, and " + inviteAgainHint)
	case s.IsRevoked(i.CreatorKey):
		return i, "", RejectedError(fmt.Sprintf("the invitation was made by %s, which was revoked: %s",
			i.CreatedBy, inviteAgainHint))
	case isRetry:
		return i, s.uniqueName(u.Name, u.Key), nil
	case len(i.Uses) >= i.MaxUses:
		last := i.Uses[len(i.Uses)-1]
		return i, "", RejectedError(fmt.Sprintf("the invitation was used, by %s at %s, on %s: if that is not your "+
			"machine, run `rollcall machines revoke %[1]s`; %[4]s",
			last.Name, last.Address, last.At.Format(time.RFC3339), inviteAgainHint))
	case slices.ContainsFunc(i.Uses, func(prev Use) bool { return s.IsRevoked(prev.Key) }):
		// The revoked machine knows the token, and could rejoin with a new key.
		return i, "", RejectedError(
			"the invitation is no longer valid, because a machine that used it was revoked: " + inviteAgainHint)
	case s.machines.Len() >= maxMachines:
		return i, "", fmt.Errorf("%w: %d machines", ErrFull, maxMachines)
	}
	u.Name = s.uniqueName(u.Name, u.Key)
	i.Uses = append(slices.Clone(i.Uses), u)
	return i, u.Name, s.saveInvitation(secretHash, i)
}
