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
	maxStates = 1000             // that are followed, of one alert as many as are left for the others; further ones wait until some have ended
	maxSize   = 1500             // bytes of one that another server has sent: all of them fit into a message
	maxOthers = 100              // servers that are heard
	hold      = 15 * time.Second // for each server that should send a message first: longer than it takes to send one
	heardFor  = time.Minute      // what another server sees counts for so long
	endedFor  = 15 * time.Minute // a state that has ended is remembered for so long
	aheadMost = 24 * time.Hour   // of a stamp, before this server's clock
)

// Note is what was sent last about a state.
type Note struct {
	State
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended,omitzero"` // zero while it lasts
	At    int64     `json:"at"`             // Unix milliseconds; of two notes about one state the later counts
}

func (n Note) firing() bool { return n.At > 0 && n.Ended.IsZero() }

// book decides what to send: from the states that servers see, and from what was sent, to the notes that
// are due. It has no clock, no goroutine, no I/O.
type book struct {
	self  uuid.UUID
	lasts func(alert string) time.Duration // a state, before it counts, and its absence

	seen    map[string]sight     // by fingerprint
	notes   map[string]Note      // by fingerprint
	changed bool                 // the notes are others than those on disk
	quiet   map[string]time.Time // since when no server sees a state that was sent
	others  map[uuid.UUID]other
}

// sight is a state that this server sees.
type sight struct {
	State
	since time.Time // without a break
}

// other is what another server said last.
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

// look takes the states that this server sees now. Only a server that knows the fleet can say that a
// state has ended.
func (b *book) look(now time.Time, knows bool, states []State) {
	there := make(map[string]State, len(states))
	for _, s := range states {
		if _, twice := there[s.fingerprint()]; !twice {
			there[s.fingerprint()] = s
		}
	}
	maps.DeleteFunc(b.seen, func(id string, _ sight) bool { _, ok := there[id]; return !ok })
	alike := make(map[string]int) // by alert
	for _, s := range b.seen {
		alike[s.Alert]++
	}
	for id, s := range there {
		if known, ok := b.seen[id]; ok {
			b.seen[id] = sight{s, known.since}
		} else if alike[s.Alert] < maxStates-len(b.seen) { // one Envoy can cause many of some kinds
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

// due returns what to send now, the worst first. Of several servers that could send it, the one with
// the lowest id does so at once, and the next one after hold, unless it has heard by then that it was sent.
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
			n.Ended = cmpx.Later(since, n.Began.Add(time.Second)) // clocks differ
			due = append(due, n)
		}
	}
	slices.SortFunc(due, compare)
	return due
}

// isTurn reports whether something has lasted for long enough, and those before this server have had
// their time to send it.
func (b *book) isTurn(now, since time.Time, alert string, sends func(other) bool) bool {
	wait := b.lasts(alert)
	for id, o := range b.others {
		if slices.Compare(id[:], b.self[:]) < 0 && sends(o) {
			wait += hold
		}
	}
	return now.Sub(since) >= wait
}

// sent notes what was sent.
func (b *book) sent(now time.Time, notes []Note) {
	for _, n := range notes {
		id := n.fingerprint()
		n.At = max(now.UnixMilli(), b.notes[id].At+1)
		b.notes[id], b.changed = n, true
		delete(b.quiet, id)
	}
}

// all returns all notes, due ones in place of those before them, with what this server sees of their
// states now.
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

// hear takes what another server sees, and what was sent as far as it knows.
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

// compare orders notes: what lasts first, then what is critical.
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
