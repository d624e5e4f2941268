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

// Unlimited is the Life of a registration that nobody renews.
const Unlimited time.Duration = -1

// maxLease limits the names and the note of a registration, in bytes.
const maxLease = 8 << 10

// Lease is how a program keeps a registration that has learned to do so elsewhere: by names of its own, and at intervals
// that it chooses. It does not come again because its port has refused, so that this is an outage and no end.
type Lease struct {
	Names []string        `json:"Names,omitempty"` // by which it is found; a later registration with one of them takes that over
	Life  time.Duration   `json:"Life,omitempty"`  // since the last request, until it is late; 0: as Terms say
	Note  json.RawMessage `json:"Note,omitempty"`  // what its program wants to have back
}

func (l Lease) equal(o Lease) bool {
	return l.Life == o.Life && slices.Equal(l.Names, o.Names) && bytes.Equal(l.Note, o.Note)
}

// name is what its program calls the endpoint; "" if it has no name.
func (l Lease) name() string {
	if len(l.Names) == 0 {
		return ""
	}
	return l.Names[0]
}

func (l Lease) check() error {
	if n := l.length(); n > maxLease {
		return fmt.Errorf("what is to be kept of it takes %d bytes, at most %d are allowed", n, maxLease)
	}
	return nil
}

func (l Lease) length() int {
	n := len(l.Note)
	for _, name := range l.Names {
		n += len(name)
	}
	return n
}

// renewed notes a request of its program.
func (e *entry) renewed(now time.Time, terms Terms) {
	e.heard, e.came, e.term, e.refused = now, now, terms.Expires, time.Time{}
}

// life is for how long e stands without a request, where others do so for usual: a program comes when it was told to, though
// there are fewer by now. The agent of a machine comes at once where it has lost its EDS server, if it did not end with that.
func (e *entry) life(usual time.Duration) time.Duration {
	if e.Watched {
		return agentLife
	}
	return cmp.Or(e.Life, max(usual, e.term))
}

// agentLife is for how long what an agent has registered stands when no EDS server hears it.
const agentLife = 10 * time.Second

// refusedSince reports whether the port has refused since the last request.
func (e *entry) refusedSince() bool { return !e.refused.IsZero() }

// index makes e the entry that its names stand for, where no other one has more right to them. Those of agents are found by Of. The
// caller holds mu.
func (s *Store) index(e *entry) {
	if e.Watched {
		return
	}
	for _, name := range e.Names {
		if other := s.named[name]; other == nil || cmp.Or(cmp.Compare(e.right(), other.right()), e.Stamp.Compare(other.Stamp)) > 0 {
			s.named[name] = e
		}
	}
}

// right is that of e to its names: a program that has moved keeps them, whatever becomes of the address that it has left.
func (e *entry) right() int {
	switch e.State {
	case Leaving, Left:
		return 0
	case Refused, Lost:
		return 1
	default:
		return 2
	}
}

func (s *Store) unindex(e *entry) {
	for _, name := range e.Names {
		if s.named[name] == e {
			delete(s.named, name)
		}
	}
}

// known reports whether its program may still speak of e, which a request has not ended.
func (e *entry) known() bool { return e != nil && !e.State.requested() }

// Find returns the registration that has a name, as the registry sees it, unless a request has ended it.
func (s *Store) Find(name string) (Registration, *fleet.Member, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.named[name]
	if !e.known() {
		return Registration{}, nil, false
	}
	return e.Registration, e.member, true
}

// List returns the registrations whose first name begins with prefix, by that name.
func (s *Store) List(prefix string) (list []Registration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.all {
		if name := e.name(); name != "" && strings.HasPrefix(name, prefix) && s.named[name] == e && e.known() {
			list = append(list, e.Registration)
		}
	}
	slices.SortFunc(list, func(a, b Registration) int { return strings.Compare(a.name(), b.name()) })
	return list
}

// Name returns what its program calls an endpoint; "" if it has no name.
func (s *Store) Name(endpoint probe.Key) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.at(endpoint); e != nil {
		return e.name()
	}
	return ""
}
