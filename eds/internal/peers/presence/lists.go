package presence

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// maxSightings limits the copy of another server's list.
const maxSightings = 500_000

// server is what is known about one EDS server.
type server struct {
	address   netip.AddrPort // Its gossip address.
	started   time.Time
	isRunning bool // Gossip considers it alive, and it has not begun to shut down.
	answered  bool // It answered the latest exchange.
	// When it sent its latest message, or when it was discovered if it has sent none.
	lastContact time.Time
	sentAt      time.Time // When it sent that message, by its own clock.
	census      ledger.Census
	flags       map[string]string

	sightings ledger.Sightings
	revision  uint64    // The revision of its list that sightings has.
	listedAt  time.Time // When sightings was last known to be complete. While it is zero, the list is unknown, not empty.

	has  uint64 // The revision of this server's list that it has.
	told uint64 // The revision that this server's list had at the latest request to it.

	stranded    *stranded      // Nil while it answers.
	lastRelease *lastRelease   // Nil unless it has sent a message without a list.
	moved       *ledger.Census // See countMoves. Nil while it answers, or if identities suffice.
}

func (s *server) hasList() bool { return !s.listedAt.IsZero() }

// needsNews reports whether s should be sent a request at once.
func (s *server) needsNews(own *server) bool {
	return s.told != own.revision || (s.takesSightings() && s.has < own.revision)
}

// takesSightings reports whether s has begun to keep this server's list, and is likely to receive more of it.
func (s *server) takesSightings() bool { return s.answered && s.has > 0 }

// apply updates the list of s with changes that were taken at the given time, and reports whether there were any. It ignores
// changes that do not connect to the list, because the next message tells the sender where to resume. The caller must hold mu.
func (t *Tracker) apply(s *server, changes ledger.SightingChanges, at time.Time) (hasChanged bool) {
	if changes.From > s.revision || changes.To < s.revision {
		return false
	}
	if !changes.IsPartial {
		s.listedAt = at
	}
	if changes.To == s.revision {
		return false
	}
	if s.sightings == nil {
		s.sightings = make(ledger.Sightings)
	}
	if len(s.sightings) >= maxSightings {
		s.sightings.ForgetIdle(at)
		t.index = nil
	}
	for _, sighting := range changes.Sightings {
		switch known := s.sightings[sighting.EnvoyProcess]; {
		case known != nil:
			*known = sighting
		case len(s.sightings) < maxSightings:
			s.sightings[sighting.EnvoyProcess] = &sighting
			t.index.add(listed{&sighting, s})
		}
	}
	s.revision = changes.To
	t.changes++
	return true
}

// allServers iterates over this server and the others. The caller must hold mu.
func (t *Tracker) allServers() iter.Seq[*server] {
	return func(yield func(*server) bool) {
		if !yield(t.own) {
			return
		}
		for _, s := range t.servers {
			if !yield(s) {
				return
			}
		}
	}
}

// listed is a sighting with the server whose list has it.
type listed struct {
	*ledger.Sighting
	at *server
}

func (l listed) isConnected() bool { return l.Streams > 0 && l.at.isRunning }

// index finds the sightings of all lists.
type index struct {
	byKey map[ledger.ClientKey][]listed
	// An Envoy on a machine with several addresses may reach each server from another one.
	byProcess map[string][]listed
	byAddr    map[netip.Addr][]listed // Without gRPC applications.
}

// add does nothing if ix is nil.
func (ix *index) add(l listed) {
	if ix == nil {
		return
	}
	ix.byKey[l.ClientKey] = append(ix.byKey[l.ClientKey], l)
	if l.Process != "" {
		ix.byProcess[l.Process] = append(ix.byProcess[l.Process], l)
	}
	if l.Kind != ledger.KindGRPC {
		ix.byAddr[l.Addr] = append(ix.byAddr[l.Addr], l)
	}
}

// lookUp returns the index, which it builds only when it is needed. The caller must hold mu.
func (t *Tracker) lookUp() *index {
	if t.index == nil {
		t.index = &index{make(map[ledger.ClientKey][]listed), make(map[string][]listed), make(map[netip.Addr][]listed)}
		for s := range t.allServers() {
			for _, sighting := range s.sightings {
				t.index.add(listed{sighting, s})
			}
		}
	}
	return t.index
}

// hasClientWithoutID reports whether a client that gives no process ID has the node ID and address of key. It may be any process
// that reports from there, because the polls of a REST client never have the ID, and a user's own bootstrap may lack it.
func (ix *index) hasClientWithoutID(key ledger.ClientKey) bool {
	poller := ledger.ClientKey{Node: key.Node, Addr: key.Addr, Kind: ledger.KindPoller}
	isMatch := func(l listed) bool { return l.Process == "" && l.isConnected() }
	return slices.ContainsFunc(ix.byKey[key], isMatch) || slices.ContainsFunc(ix.byKey[poller], isMatch)
}

// gather returns what the lists say about an absence. lost is the server that has stranded the client, or nil. The caller
// must hold mu.
func (t *Tracker) gather(a *absence, lost *server) evidence {
	ix, e := t.lookUp(), evidence{supervision: a.supervision}
	for _, l := range ix.byProcess[a.Process] {
		if l.Node != a.Node {
			continue
		}
		if l.at != lost {
			e.newStreams += l.OpenedAfter(a.Heard)
		}
		e.isConnected = e.isConnected || l.isConnected()
		e.supervision.Listener = cmp.Or(e.supervision.Listener, l.Listener)
		if l.Exit != nil && l.Addr == a.Addr {
			e.hasExited = true
			e.supervision.WasStopped = e.supervision.WasStopped || l.Exit.WasRequested
			e.supervision.ExitCause = cmp.Or(e.supervision.ExitCause, l.Exit.Cause)
		}
	}
	// Another process with the same key has replaced the client, unless the lost server had both, as during a reload.
	for _, l := range ix.byKey[a.ClientKey] {
		isCounted := a.Process != "" && l.Process == a.Process
		isSibling := lost != nil && l.Process != a.Process && lost.sightings[l.EnvoyProcess] != nil &&
			lost.sightings[l.EnvoyProcess].Streams > 0
		if l.at != lost && !isCounted && !isSibling {
			e.newStreams += l.OpenedAfter(a.Heard)
			e.isConnected = e.isConnected || (l.Process == a.Process && l.isConnected())
		}
	}
	e.isConnected = e.isConnected || (a.Unconnected && ix.hasClientWithoutID(a.ClientKey))
	if a.cause == died {
		e.hasSuccessor = ix.hasSuccessor(a)
	}
	for s := range t.allServers() {
		e.hasClients = e.hasClients || (s.answered && s.census.Total() > 0)
		s.lastRelease.addEvidence(a, &e)
	}
	return e
}

// hasSuccessor reports whether an edge Envoy has connected from the address of a dead one since its death. One with the same
// node ID counts however early it has connected, because a reload starts the new process first, and a paused server notices a
// move late.
func (ix *index) hasSuccessor(a *absence) bool {
	for _, l := range ix.byAddr[a.Addr] {
		isActive := l.isConnected() && (l.Node == a.Node || l.Kind == ledger.KindPoller)
		if l.IsEdge && (isActive || l.OpenedAfter(a.Since) > 0) {
			return true
		}
	}
	return false
}
