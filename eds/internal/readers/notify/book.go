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
	maxStates = 1000
	maxSize   = 1500 // Limits a note from a peer, in bytes, so that all notes fit in one message.
	maxOthers = 100  // Limits the tracked EDS servers.
	// The delay per server that is ahead in the sending order. It is longer than a send can take.
	hold      = 15 * time.Second
	heardFor  = time.Minute      // How long a peer's observations remain valid.
	endedFor  = 15 * time.Minute // How long a resolved note is remembered.
	aheadMost = 24 * time.Hour   // How far a peer's timestamp may be ahead of this server's clock.
)

// Note is the last notification that was sent about a State.
type Note struct {
	State
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended,omitzero"` // Zero while the alert is firing.
	// Unix milliseconds. Notes about the same State are merged by last-writer-wins.
	At int64 `json:"at"`
}

func (n Note) firing() bool { return n.At > 0 && n.Ended.IsZero() }

// tracker decides which notifications are due, from the states that the EDS servers observe and the notes that were
// already sent. It has no clock, goroutines or I/O.
type book struct {
	self  uuid.UUID
	lasts func(alert string) time.Duration // How long a state must be present to fire, or absent to resolve.

	seen    map[string]sight     // Keyed by fingerprint.
	notes   map[string]Note      // Keyed by fingerprint.
	changed bool                 // Whether notes differs from what is on disk.
	quiet   map[string]time.Time // For each firing note, since when no server has observed its state.
	others  map[uuid.UUID]other
}

// observation is a state that this server currently observes.
type sight struct {
	State
	since time.Time // When the state was first observed without interruption.
}

// peerView is the latest report from another EDS server.
type other struct {
	heard time.Time
	sees  map[string]bool
}

func newBook(self uuid.UUID, lasts func(alert string) time.Duration) *book {
	return &book{
		self: self, lasts: lasts, seen: make(map[string]sight), notes: make(map[string]Note),
		quiet: make(map[string]time.Time), others: make(map[uuid.UUID]other),
	}
}

// observe replaces the states that this server observes. Alerts only move towards being resolved if canResolve is set,
// which requires that this server has a complete view of the fleet.
func (b *book) look(now time.Time, knows bool, states []State) {
	there := make(map[string]State, len(states))
	for _, s := range states {
		if _, twice := there[s.fingerprint()]; !twice {
			there[s.fingerprint()] = s
		}
	}
	maps.DeleteFunc(b.seen, func(id string, _ sight) bool { _, ok := there[id]; return !ok })
	alike := make(map[string]int)
	for _, s := range b.seen {
		alike[s.Alert]++
	}
	for id, s := range there {
		if known, ok := b.seen[id]; ok {
			b.seen[id] = sight{s, known.since}
		} else if alike[s.Alert] < maxStates-len(b.seen) {
			// One faulty Envoy can cause many states with the same alert name.
			b.seen[id] = sight{s, now}
			alike[s.Alert]++
		}
	}
	b.forget(now)
	for id, n := range b.notes {
		if !n.firing() || !knows || b.isSeen(id) {
			delete(b.quiet, id)
		} else if b.quiet[id].IsZero() {
			b.quiet[id] = now
		}
	}
}

func (b *book) forget(now time.Time) {
	maps.DeleteFunc(b.others, func(_ uuid.UUID, o other) bool { return now.Sub(o.heard) > heardFor })
	known := len(b.notes)
	maps.DeleteFunc(b.notes, func(_ string, n Note) bool { return !n.firing() && now.Sub(n.Ended) > endedFor })
	b.changed = b.changed || len(b.notes) < known
}

func (b *book) isSeen(id string) bool {
	if _, ok := b.seen[id]; ok {
		return true
	}
	for _, o := range b.others {
		if o.sees[id] {
			return true
		}
	}
	return false
}

// dueNotes returns the notes to send now, most severe first. If several servers could send a note, the one with the
// lowest ID does so immediately. Each further server waits another peerDelay, and only sends if it has not learned by
// then that the note was sent.
func (b *book) due(now time.Time) (due []Note) {
	for id, s := range b.seen {
		first := func(o other) bool { return o.sees[id] }
		if !b.notes[id].firing() && b.isTurn(now, s.since, s.Alert, first) {
			due = append(due, Note{State: s.State, Began: s.since})
		}
	}
	for id, since := range b.quiet {
		n, all := b.notes[id], func(other) bool { return true }
		if n.firing() && b.isTurn(now, since, n.Alert, all) {
			n.Ended = cmpx.Later(since, n.Began.Add(time.Second)) // Began may come from another server's clock.
			due = append(due, n)
		}
	}
	slices.SortFunc(due, compare)
	return due
}

// isTurn reports whether a condition has lasted long enough, and the servers ahead of this one have had time to report
// it.
func (b *book) isTurn(now, since time.Time, alert string, sends func(other) bool) bool {
	wait := b.lasts(alert)
	for id, o := range b.others {
		if slices.Compare(id[:], b.self[:]) < 0 && sends(o) {
			wait += hold
		}
	}
	return now.Sub(since) >= wait
}

// markSent records that notes were sent.
func (b *book) sent(now time.Time, notes []Note) {
	for _, n := range notes {
		id := n.fingerprint()
		n.At = max(now.UnixMilli(), b.notes[id].At+1)
		b.notes[id], b.changed = n, true
		delete(b.quiet, id)
	}
}

// allNotes returns every note, with the due notes replacing their predecessors. Firing notes get the state that this
// server currently observes.
func (b *book) all(due []Note) (notes []Note) {
	latest := maps.Clone(b.notes)
	for _, n := range due {
		latest[n.fingerprint()] = n
	}
	for id, n := range latest {
		if s, ok := b.seen[id]; ok && n.Ended.IsZero() {
			n.State = s.State
		}
		notes = append(notes, n)
	}
	slices.SortFunc(notes, compare)
	return notes
}

// mergePeer records the states that another server observes, and merges the notes that it knows were sent.
func (b *book) hear(now time.Time, from uuid.UUID, sees []string, notes []Note) {
	o := other{heard: now, sees: make(map[string]bool)}
	for _, id := range sees[:min(len(sees), maxStates)] {
		if len(id) == len(State{}.fingerprint()) {
			o.sees[id] = true
		}
	}
	if _, known := b.others[from]; known || len(b.others) < maxOthers {
		b.others[from] = o
	}
	for _, n := range notes {
		id := n.fingerprint()
		known, ok := b.notes[id]
		old := !n.Ended.IsZero() && now.Sub(n.Ended) > endedFor
		if n.At > known.At && n.At < now.Add(aheadMost).UnixMilli() && !old && n.size() <= maxSize && (ok || len(b.notes) < 2*maxStates) {
			b.notes[id], b.changed = n, true
		}
	}
}

// compareNotes sorts firing before resolved, and then critical before other severities.
func compare(a, b Note) int {
	rank := func(n Note) (r int) {
		if !n.Ended.IsZero() {
			r += 2
		}
		if n.Severity != "critical" {
			r++
		}
		return r
	}
	return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Alert, b.Alert), cmp.Compare(a.Service, b.Service), cmp.Compare(a.Subject, b.Subject))
}
