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

// Invitation authorises machines to join. Only the server that created it accepts its token, so that it cannot be used
// twice at servers that are partitioned from each other.
type Invitation struct {
	ID    string          `json:"ID"` // For display: the first characters of the secret's hash.
	Role  joinclient.Role `json:"Role"`
	By    string          `json:"By"`              // Who created the invitation.
	Maker string          `json:"Maker,omitempty"` // Key ID of the creator's machine, if any.
	Until time.Time       `json:"Until"`
	Most  int             `json:"Most"`          // Limit on the number of machines.
	From  netip.Addr      `json:"From,omitzero"` // If set, only the machine at this address may use the invitation.
	Used  []Use           `json:"Used"`
}

// Use records that a machine has redeemed an invitation.
type Use struct {
	// The machine's key ID. The same key may redeem the invitation again, in case the response was lost.
	Key     string     `json:"Key"`
	Name    string     `json:"Name"`
	Address netip.Addr `json:"Address"`
	At      time.Time  `json:"At"`
}

// Defaults and limits for invitations.
const (
	DefaultFor = time.Hour
	EDSFor     = 10 * time.Minute // Short, because the EDS role receives the CA's private key.
	mostFor    = 30 * day
	mostUses   = 1000
)

// Check returns an error if the invitation or its ttl is not allowed.
func (i Invitation) Check(lasts time.Duration) error {
	switch {
	case !slices.Contains(joinclient.Roles, i.Role):
		return fmt.Errorf("role %q is none of %v", i.Role, joinclient.Roles)
	case lasts <= 0 || lasts > mostFor:
		return fmt.Errorf("it is to last for %s: want up to %s", lasts, mostFor)
	case i.Most < 1 || i.Most > mostUses:
		return fmt.Errorf("it is for %d uses: want 1 to %d", i.Most, mostUses)
	case i.Role == joinclient.EDS && !i.From.IsValid():
		return errors.New("an EDS server gets the key of the fleet's CA: say at which IP address it is, with --from")
	case i.Role == joinclient.EDS && (lasts > EDSFor || i.Most > 1):
		return fmt.Errorf("an EDS server gets the key of the fleet's CA: the invitation is for one use, within %s", EDSFor)
	}
	return nil
}

// ErrFull means that the limit on invitations or machines has been reached.
var ErrFull = errors.New("there are too many already")

// Invite creates an invitation that is valid for ttl, and returns its secret. Only the secret's hash is stored.
func (s *Store) Invite(i Invitation, lasts time.Duration) (secret [16]byte, made Invitation, err error) {
	_, _ = rand.Read(secret[:]) // crypto/rand.Read never fails.
	now := time.Now()
	key := checksum(secret[:])
	i.ID, i.Until = key[:6], now.Add(lasts).UTC()
	s.mu.Lock()
	defer s.mu.Unlock()
	late := day // Expired invitations are kept this long, so that a late caller gets a helpful error.
	if len(s.invited) >= mostInvitations {
		late = 0
	}
	var ended []string
	for key, i := range s.invited {
		if now.After(i.Until.Add(late)) {
			ended = append(ended, key)
		}
	}
	if len(s.invited)-len(ended) >= mostInvitations {
		return secret, i, fmt.Errorf("%w: %d invitations", ErrFull, mostInvitations)
	}
	if err := s.keep(key, i, ended...); err != nil {
		return secret, i, err
	}
	for _, key := range ended {
		delete(s.invited, key)
	}
	return secret, i, nil
}

func checksum(secret []byte) string {
	sum := sha256.Sum256(secret)
	return hex.EncodeToString(sum[:])
}

// saveInvitation writes an invitation to disk and deletes the expired ones. The caller must hold mu.
func (s *Store) keep(key string, i Invitation, ended ...string) error {
	err := s.db.Update(func(tx *bbolt.Tx) error {
		return invitationTable.Write(tx, map[string]Invitation{key: i}, ended)
	})
	if err != nil {
		return fmt.Errorf("write an invitation: %w", err)
	}
	s.invited[key] = i
	return nil
}

// RejectedError explains why a token was not accepted. It is safe to show to the caller, who has the token.
type Refused string

func (r Refused) Error() string { return string(r) }

const another = "run `rollcall invite` again"

// Redeem checks an invitation's secret and records the use on disk. It returns the invitation and the name assigned to
// the machine.
func (s *Store) Use(secret []byte, u Use) (i Invitation, name string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := checksum(secret)
	i, known := s.invited[key]
	again := slices.ContainsFunc(i.Used, func(was Use) bool { return was.Key == u.Key })
	switch {
	case !known:
		return i, "", Refused("this server has not made the invitation: join at the one that has, or " + another)
	case u.At.After(i.Until):
		return i, "", Refused(fmt.Sprintf("the invitation has ended at %s: %s", i.Until.Format(time.RFC3339), another))
	case i.From.IsValid() && i.From != u.Address:
		return i, "", Refused(fmt.Sprintf("the invitation is for the machine at %s, and the request comes from %s", i.From, u.Address))
	case s.machines[u.Key].Revoked != time.Time{}:
		return i, "", Refused("this machine was revoked: `rollcall leave` there, which removes its key, and " + another)
	case s.IsRevoked(i.Maker):
		return i, "", Refused(fmt.Sprintf("the invitation was made by %s, which was revoked: %s", i.By, another))
	case again:
		return i, s.free(u.Name, u.Key), nil
	case len(i.Used) >= i.Most:
		last := i.Used[len(i.Used)-1]
		return i, "", Refused(fmt.Sprintf("the invitation was used, by %s at %s, on %s: if that is none of yours, `rollcall machines revoke %[1]s`; %[4]s",
			last.Name, last.Address, last.At.Format(time.RFC3339), another))
	case slices.ContainsFunc(i.Used, func(was Use) bool { return s.IsRevoked(was.Key) }):
		// The revoked machine knows the token, and could rejoin with a new key.
		return i, "", Refused("the invitation has ended, since a machine that has its token was revoked: " + another)
	case len(s.machines) >= mostMachines:
		return i, "", fmt.Errorf("%w: %d machines", ErrFull, mostMachines)
	}
	u.Name = s.free(u.Name, u.Key)
	i.Used = append(slices.Clone(i.Used), u)
	return i, u.Name, s.keep(key, i)
}
