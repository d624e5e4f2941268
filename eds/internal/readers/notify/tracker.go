package notify

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

const (
	// Limits tracked states. One alert name may use as many as remain free. Additional states wait until others end.
	maxStates   = 1000
	maxNoteSize = 1500 // Limits a note from a peer, in bytes, so that all notes fit in one message.
	maxPeers    = 100  // Limits the tracked EDS servers.
	// The delay per server that is ahead in the sending order. It is longer than a send can take.
	peerDelay         = 15 * time.Second
	peerTTL           = time.Minute      // How long a peer's observations remain valid.
	resolvedRetention = 15 * time.Minute // How long a resolved note is remembered.
	maxClockSkew      = 24 * time.Hour   // How far a peer's timestamp may be ahead of this server's clock.
)

// Note is the last notification that was sent about a State.
type Note struct {
	State
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended,omitzero"` // Zero while the alert is firing.
	// Unix milliseconds. Notes about the same State are merged by last-writer-wins.
	At int64 `json:"at"`
}

func (n Note) isFiring() bool { return n.At > 0 && n.Ended.IsZero() }

// tracker decides which notifications are due, from the states that the EDS servers observe and the notes that were
// already sent. It has no clock, goroutines or I/O.
type tracker struct {
	self       uuid.UUID
	pendingFor func(alert string) time.Duration // How long a state must be present to fire, or absent to resolve.

	observed    map[string]observation // Keyed by fingerprint.
	notes       map[string]Note        // Keyed by fingerprint.
	dirty       bool                   // Whether notes differs from what is on disk.
	unseenSince map[string]time.Time   // For each firing note, since when no server has observed its state.
	peers       map[uuid.UUID]peerView
}

// observation is a state that this server currently observes.
type observation struct {
	State
	since time.Time // When the state was first observed without interruption.
}

// peerView is the latest report from another EDS server.
type peerView struct {
	receivedAt time.Time
	observed   map[string]bool
}

func newTracker(self uuid.UUID, pendingFor func(alert string) time.Duration) *tracker {
	return &tracker{
		self:        self,
		pendingFor:  pendingFor,
		observed:    make(map[string]observation),
		notes:       make(map[string]Note),
		unseenSince: make(map[string]time.Time),
		peers:       make(map[uuid.UUID]peerView),
	}
}

// observe replaces the states that this server observes. Alerts only move towards being resolved if canResolve is set,
// which requires that this server has a complete view of the fleet.
func (b *tracker) observe(now time.Time, canResolve bool, states []State) {
	current := make(map[string]State, len(states))
	for _, s := range states {
		if _, twice := current[s.fingerprint()]; !twice {
			current[s.fingerprint()] = s
		}
	}
	maps.DeleteFunc(b.observed, func(id string, _ observation) bool { _, ok := current[id]; return !ok })
	countByAlert := make(map[string]int)
	for _, s := range b.observed {
		countByAlert[s.Alert]++
	}
	for id, s := range current {
		if known, ok := b.observed[id]; ok {
			b.observed[id] = observation{s, known.since}
		} else if countByAlert[s.Alert] < maxStates-len(b.observed) {
			// One faulty Envoy can cause many states with the same alert name.
			b.observed[id] = observation{s, now}
			countByAlert[s.Alert]++
		}
	}
	b.expire(now)
	for id, n := range b.notes {
		if !n.isFiring() || !canResolve || b.isObserved(id) {
			delete(b.unseenSince, id)
		} else if b.unseenSince[id].IsZero() {
			b.unseenSince[id] = now
		}
	}
}

func (b *tracker) expire(now time.Time) {
	maps.DeleteFunc(b.peers, func(_ uuid.UUID, o peerView) bool { return now.Sub(o.receivedAt) > peerTTL })
	known := len(b.notes)
	maps.DeleteFunc(b.notes, func(_ string, n Note) bool { return !n.isFiring() && now.Sub(n.Ended) > resolvedRetention })
	b.dirty = b.dirty || len(b.notes) < known
}

func (b *tracker) isObserved(id string) bool {
	if _, ok := b.observed[id]; ok {
		return true
	}
	for _, o := range b.peers {
		if o.observed[id] {
			return true
		}
	}
	return false
}

// dueNotes returns the notes to send now, most severe first. If several servers could send a note, the one with the
// lowest ID does so immediately. Each further server waits another peerDelay, and only sends if it has not learned by
// then that the note was sent.
func (b *tracker) dueNotes(now time.Time) (due []Note) {
	for id, s := range b.observed {
		first := func(o peerView) bool { return o.observed[id] }
		if !b.notes[id].isFiring() && b.isTurn(now, s.since, s.Alert, first) {
			due = append(due, Note{State: s.State, Began: s.since})
		}
	}
	for id, since := range b.unseenSince {
		n, all := b.notes[id], func(peerView) bool { return true }
		if n.isFiring() && b.isTurn(now, since, n.Alert, all) {
			n.Ended = cmpx.Later(since, n.Began.Add(time.Second)) // Began may come from another server's clock.
			due = append(due, n)
		}
	}
	slices.SortFunc(due, compareNotes)
	return due
}

// isTurn reports whether a condition has lasted long enough, and the servers ahead of this one have had time to report
// it.
func (b *tracker) isTurn(now, since time.Time, alert string, couldSend func(peerView) bool) bool {
	wait := b.pendingFor(alert)
	for id, o := range b.peers {
		if slices.Compare(id[:], b.self[:]) < 0 && couldSend(o) {
			wait += peerDelay
		}
	}
	return now.Sub(since) >= wait
}

// markSent records that notes were sent.
func (b *tracker) markSent(now time.Time, notes []Note) {
	for _, n := range notes {
		id := n.fingerprint()
		n.At = max(now.UnixMilli(), b.notes[id].At+1)
		b.notes[id], b.dirty = n, true
		delete(b.unseenSince, id)
	}
}

// allNotes returns every note, with the due notes replacing their predecessors. Firing notes get the state that this
// server currently observes.
func (b *tracker) allNotes(due []Note) (notes []Note) {
	latest := maps.Clone(b.notes)
	for _, n := range due {
		latest[n.fingerprint()] = n
	}
	for id, n := range latest {
		if s, ok := b.observed[id]; ok && n.Ended.IsZero() {
			n.State = s.State
		}
		notes = append(notes, n)
	}
	slices.SortFunc(notes, compareNotes)
	return notes
}

// mergePeer records the states that another server observes, and merges the notes that it knows were sent.
func (b *tracker) mergePeer(now time.Time, from uuid.UUID, sees []string, notes []Note) {
	o := peerView{receivedAt: now, observed: make(map[string]bool)}
	for _, id := range sees[:min(len(sees), maxStates)] {
		if len(id) == len(State{}.fingerprint()) {
			o.observed[id] = true
		}
	}
	if _, known := b.peers[from]; known || len(b.peers) < maxPeers {
		b.peers[from] = o
	}
	for _, n := range notes {
		id := n.fingerprint()
		known, ok := b.notes[id]
		old := !n.Ended.IsZero() && now.Sub(n.Ended) > resolvedRetention
		if n.At > known.At && n.At < now.Add(maxClockSkew).UnixMilli() && !old &&
			n.size() <= maxNoteSize && (ok || len(b.notes) < 2*maxStates) {
			b.notes[id], b.dirty = n, true
		}
	}
}

// compareNotes sorts firing before resolved, and then critical before other severities.
func compareNotes(a, b Note) int {
	rank := func(n Note) (r int) {
		if !n.Ended.IsZero() {
			r += 2
		}
		if n.Severity != "critical" {
			r++
		}
		return r
	}
	return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Alert, b.Alert),
		cmp.Compare(a.Service, b.Service), cmp.Compare(a.Subject, b.Subject))
}
