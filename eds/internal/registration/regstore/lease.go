package regstore

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Unlimited is the TTL of a registration that is never renewed.
const Unlimited time.Duration = -1

const (
	// MaxLeaseBytes limits the combined size of a Lease's names and note. A 0.10.0 server rejects a record
	// that exceeds it, so it cannot be raised.
	MaxLeaseBytes = 8 << 10
	maxExtraBytes = 32 << 10 // Limits Lease.Extra.
)

// Lease holds the extra state of a registration that is made through another protocol, such as Consul's API. Those
// applications refer to their registration by names of their own and choose their own TTL. They do not register again
// after their port has refused connections, so a refusal is treated as an outage and does not end the registration at
// once.
type Lease struct {
	// Names for Store.Find. A later registration with the same name takes the name over.
	Names []string `json:"Names,omitempty"`
	// Time from the last request until the registration is overdue. Zero means LeaseTerms.TTL.
	TTL time.Duration `json:"Life,omitempty"`
	// Opaque data that the registering API stores with the registration.
	Note json.RawMessage `json:"Note,omitempty"`
	// Data that does not fit in Note.
	Extra json.RawMessage `json:"Extra,omitempty"`
}

func (l Lease) equal(o Lease) bool {
	hasSameData := bytes.Equal(l.Note, o.Note) && bytes.Equal(l.Extra, o.Extra)
	return l.TTL == o.TTL && slices.Equal(l.Names, o.Names) && hasSameData
}

// name returns the application's own name for the endpoint, or "" if it has none.
func (l Lease) name() string {
	if len(l.Names) == 0 {
		return ""
	}
	return l.Names[0]
}

func (l Lease) check() error {
	if n := l.length() - len(l.Extra); n > MaxLeaseBytes {
		return fmt.Errorf("the registration's names and data take %d bytes, at most %d are allowed", n, MaxLeaseBytes)
	}
	if n := len(l.Extra); n > maxExtraBytes {
		return fmt.Errorf("the registration's tags take %d bytes, at most %d are allowed", n, maxExtraBytes)
	}
	return nil
}

func (l Lease) length() int {
	n := len(l.Note) + len(l.Extra)
	for _, name := range l.Names {
		n += len(name)
	}
	return n
}

// markRenewed records a renewal request, which restarts the lease.
func (e *entry) markRenewed(now time.Time, terms LeaseTerms) {
	e.leaseStart = now
	e.lastRequest = now
	e.grantedTTL = terms.TTL
	e.isFromBackup = false
	e.refusedAt = time.Time{}
}

// ttl returns how long e may go without a renewal before it is overdue. A TTL that was granted earlier still applies
// when defaultTTL has since shrunk, because the application renews when it was told to. Agents get a short TTL, because
// a running agent reconnects at once when it loses its EDS server.
func (e *entry) ttl(defaultTTL time.Duration) time.Duration {
	if e.ViaAgent {
		return AgentTTL
	}
	return cmp.Or(e.TTL, max(defaultTTL, e.grantedTTL))
}

// AgentTTL is how long an agent's registrations last when the agent is not connected to any EDS server.
const AgentTTL = 10 * time.Second

// refusedSinceRenewal reports whether the port has refused a connection since the last renewal.
func (e *entry) refusedSinceRenewal() bool { return !e.refusedAt.IsZero() }

// indexNames points each of e's names at e, unless another entry has a stronger claim to it. An agent's registrations
// are not indexed, because AgentRegistrations finds them. The caller holds mu.
func (s *Store) indexNames(e *entry) {
	if e.ViaAgent {
		return
	}
	for _, name := range e.Names {
		if other := s.byName[name]; other == nil || e.hasStrongerClaimToNames(other) {
			s.byName[name] = e
		}
	}
}

func (e *entry) hasStrongerClaimToNames(other *entry) bool {
	return cmp.Or(cmp.Compare(e.namePriority(), other.namePriority()), e.Stamp.Compare(other.Stamp)) > 0
}

// namePriority ranks entries that have the same name. An application that moved to a new address keeps its names,
// whatever happens to the old address.
func (e *entry) namePriority() int {
	switch e.State {
	case Leaving, Left:
		return 0
	case Gone, Lost:
		return 1
	default:
		return 2
	}
}

func (s *Store) unindexNames(e *entry) {
	for _, name := range e.Names {
		if s.byName[name] == e {
			delete(s.byName, name)
		}
	}
}

// isRegistered reports whether e exists and has not been deregistered, so that its application may still refer to it.
func (e *entry) isRegistered() bool { return e != nil && !e.State.isDeregistered() }

// Find returns the registration with the given name, and the member that the registry sees for it. It reports false if
// there is none or it was deregistered.
func (s *Store) Find(name string) (Registration, *fleet.Member, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.byName[name]
	if !e.isRegistered() {
		return Registration{}, nil, false
	}
	return e.Registration, e.member, true
}

// List returns the registrations whose first name starts with prefix, sorted by that name.
func (s *Store) List(prefix string) (list []Registration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range s.entries.Values() {
		name := e.name()
		if name == "" || !strings.HasPrefix(name, prefix) {
			continue
		}
		if s.byName[name] == e && e.isRegistered() {
			list = append(list, e.Registration)
		}
	}
	slices.SortFunc(list, func(a, b Registration) int { return strings.Compare(a.name(), b.name()) })
	return list
}

// Name returns the application's own name for an endpoint, or "" if it has none.
func (s *Store) Name(endpoint probe.Key) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entryOf(endpoint); e != nil {
		return e.name()
	}
	return ""
}
