package ledger

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// The bounds of what is kept of a client's requests.
const (
	maxPending = 16   // responses of one delta stream that wait for their ACK
	MaxDetail  = 1000 // bytes of a NACK's reason
)

// Acks knows what one client has been sent and what it has acknowledged, by
// name. Versions identify content, and content may return to an older one; what a
// client has seen is therefore known by the push sequence number: a client whose
// sequence number for a name is n acknowledged the content that was current at n.
// All methods may be called from any goroutine.
type Acks struct {
	most     int       // names that are kept; 0 stands for DefaultMaxNames
	client   *Account  // whose they are
	removals *removals // that clients are to acknowledge
	changes  *removals // the same of all changes; may be nil
	rights   atomic.Pointer[Rights]

	mu      sync.Mutex
	entries entries
	unacked unacked
	pending []Response // waiting for their ACK, oldest first
	nack    *NACK
	kinds   []Kind // of other resources, once it has asked for any

	parts    map[string]*parts // by name; of few
	collects bool              // see Collects

	renewals renewals
}

// Item is one assignment in a response.
type Item struct {
	Name, Version string
	Part          Part   // nil where all clients have all endpoints
	seq           uint64 // as of which it is current too, if later than the response; see advance
}

// Response is a response that was sent and is neither accepted nor refused yet.
type Response struct {
	Nonce   string
	Version string // of the response
	Seq     uint64
	Items   []Item // sorted by name
}

// Names returns the names in a response.
func (s Response) Names() []string {
	names := make([]string, len(s.Items))
	for i, item := range s.Items {
		names[i] = item.Name
	}
	return names
}

// Subscribe starts following names.
func (a *Acks) Subscribe(names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.entries.add(names, a.most)
}

// Unsubscribe forgets names.
func (a *Acks) Unsubscribe(names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range names {
		if st := a.entries.find(name); st != nil {
			a.unacked.forget(st.name)
		}
		delete(a.parts, name)
	}
	a.entries.remove(names)
}

// Keep forgets all names but those for which has returns true.
func (a *Acks) Keep(has func(name string) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.entries = slices.DeleteFunc(a.entries, func(st entry) bool {
		drop := !has(st.name.Value())
		if drop {
			a.unacked.forget(st.name)
		}
		return drop
	})
}

// Sent notes a response that is about to be sent. With replaces, it replaces the
// pending ones, as state of the world does; else they stay pending, as in delta.
func (a *Acks) Sent(s Response, replaces bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if replaces {
		a.pending = a.pending[:0]
	}
	if len(a.pending) == maxPending { // a client that asks again and never acknowledges: the oldest stays unacknowledged
		a.pending = slices.Delete(a.pending, 0, 1)
	}
	a.pending, a.collects = append(a.pending, s), false
	a.noteSent(s.Items)
	for _, i := range s.Items {
		a.sentPart(i, s.Seq)
	}
}

// HasCurrent notes that the client came with the current content of the items.
func (a *Acks) HasCurrent(seq uint64, items []Item) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, i := range items {
		if st := a.entries.put(i.Name, a.most); st != nil {
			v := contentOf(i.Version)
			*st = entry{name: st.name, acked: v, seq: seq}
			a.unacked.forget(st.name)
		}
	}
}

// Ack notes that the response with this nonce was accepted. A nonce that is not
// pending is ignored: the request repeats an ACK, or belongs to no response.
func (a *Acks) Ack(nonce string) (Response, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s, ok := a.take(nonce)
	if ok {
		a.accept(s)
	}
	return s, ok
}

// AckVersion is ack for state of the world, where a request that only changes
// the names repeats the last nonce: it acknowledges only if it also says that
// the response's version is in force.
func (a *Acks) AckVersion(nonce, version string) (Response, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := a.find(nonce)
	if i < 0 || a.pending[i].Version != version {
		return Response{}, false
	}
	s, _ := a.take(nonce)
	a.accept(s)
	return s, true
}

// Waits reports whether the response with this nonce waits for its ACK or NACK.
func (a *Acks) Waits(nonce string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.find(nonce) >= 0
}

// Latest returns the nonce of the latest response that waits for its ACK or NACK; "" for none.
func (a *Acks) Latest() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.pending) == 0 {
		return ""
	}
	return a.pending[len(a.pending)-1].Nonce
}

// Reject notes that the response with this nonce was refused, and why.
func (a *Acks) Reject(nonce, detail string, at time.Time) (Response, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s, ok := a.take(nonce)
	if ok {
		a.nack = &NACK{Version: s.Version, Detail: sanitize.Clean(sanitize.Clip(detail, MaxDetail)), At: at}
	}
	return s, ok
}

// Refuse notes a refusal that belongs to no nonce, over REST. It reports whether it differs
// from the one before, since a client repeats it with each poll.
func (a *Acks) Refuse(version, detail string, at time.Time) (news bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.nack
	a.nack = &NACK{Version: version, Detail: sanitize.Clean(sanitize.Clip(detail, MaxDetail)), At: at}
	return before == nil || before.Version != a.nack.Version || before.Detail != a.nack.Detail
}

// Reported notes the version in a poll over REST, which has no nonce: it is the one that
// the client has in force. current is the current content of what it asks for. A version
// that this server does not remember acknowledges nothing. It reports whether the client
// has acknowledged something new.
func (a *Acks) Reported(version string, current Response) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch i := slices.IndexFunc(a.pending, func(s Response) bool { return s.Version == version }); {
	case version == current.Version:
		return a.accept(current)
	case i >= 0:
		return a.accept(a.pending[i])
	default:
		for i := range a.entries {
			st := &a.entries[i]
			was := a.unacked.of(st)
			st.acked, st.seq = content{}, 0
			a.unacked.note(st, was)
		}
		return false
	}
}

// Answered notes what that poll is answered with, in full or as "not modified".
func (a *Acks) Answered(version string, with Response) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.noteSent(with.Items)
	if version == with.Version { // "not modified" leaves nothing to wait for
		a.accept(with)
	}
	// What the client has, and what it may have next.
	a.pending = slices.DeleteFunc(a.pending, func(s Response) bool { return s.Version != version || s.Version == with.Version })
	a.pending = append(a.pending, with)
}

// Knows reports whether a poller was answered with this version lately.
func (a *Acks) Knows(version string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.pending, func(s Response) bool { return s.Version == version })
}

// Since returns the push sequence number as of which the client has acknowledged
// name; 0 when it has not.
func (a *Acks) Since(name string) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if st := a.entries.find(name); st != nil {
		return st.seq
	}
	return 0
}

// refusal returns the last NACK, nil if there was none.
func (a *Acks) refusal() *NACK {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.nack
}

// list returns how far the client is with each name, sorted, and with other resources, and its
// last NACK.
func (a *Acks) list() ([]Progress, []Kind, *NACK) {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := make([]Progress, 0, len(a.entries))
	for i := range a.entries {
		p := a.entries[i].view(a.unacked.of(&a.entries[i]))
		p.Denied = a.Denied(p.Name)
		list = append(list, p)
	}
	return list, slices.Clone(a.kinds), a.nack
}

// Advance notes that what the client has of name, or is being sent, is also current as of
// seq. It reports false, and notes nothing, where that is of another version.
func (a *Acks) Advance(name, version string, seq uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.advance(name, version, seq)
}

func (a *Acks) advance(name, version string, seq uint64) bool {
	st := a.entries.find(name)
	if st == nil || a.unacked.of(st).content != contentOf(version) {
		return false
	}
	if a.unacked.of(st).waits == 0 {
		st.seq = max(st.seq, seq)
		return true
	}
	for _, s := range slices.Backward(a.pending) {
		if i, ok := slices.BinarySearchFunc(s.Items, name, func(i Item, name string) int { return strings.Compare(i.Name, name) }); ok {
			s.Items[i].seq = seq
			return s.Items[i].Version == version
		}
	}
	return false
}

// lower lowers the number of each name that the client asked for to what it has
// acknowledged of it.
func (a *Acks) lower(acked map[string]uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.entries) < len(acked) {
		for _, st := range a.entries {
			if seq, ok := acked[st.name.Value()]; ok {
				acked[st.name.Value()] = min(seq, st.seq)
			}
		}
		return
	}
	for name, seq := range acked {
		if st := a.entries.find(name); st != nil {
			acked[name] = min(seq, st.seq)
		}
	}
}

// seq returns the push that the client has acknowledged of name, 0 for none, and
// whether it asked for name.
func (a *Acks) seq(name string) (uint64, bool) {
	seq, _, asked := a.progress(name)
	return seq, asked
}

// progressNear is progress, and looks first where another client had the name: most ask for the same names.
func (a *Acks) progressNear(name unique.Handle[string], at *int) (seq uint64, p *parts, asked bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if *at >= len(a.entries) || a.entries[*at].name != name {
		i, ok := a.entries.search(name.Value())
		if !ok {
			return 0, nil, false
		}
		*at = i
	}
	return a.entries[*at].seq, a.known(name.Value()), true
}

func (a *Acks) noteSent(items []Item) {
	now := time.Now().UnixNano()
	if a.unacked == nil {
		a.unacked = make(unacked, len(items))
	}
	for _, i := range items {
		st := a.entries.put(i.Name, a.most)
		if st == nil {
			continue
		}
		a.unacked.note(st, lastSent{contentOf(i.Version), cmp.Or(a.unacked.of(st).waits, now)})
	}
}

// accept notes that the client has s, and reports whether the content is new to it: it is
// not where only another service changed.
func (a *Acks) accept(s Response) (news bool) {
	for _, i := range s.Items {
		seq := max(s.Seq, i.seq)
		if st := a.entries.find(i.Name); st != nil && seq >= st.seq {
			was := a.unacked.of(st)
			a.removals.acked(a.client, i.Name, st.seq, seq)
			a.changes.acked(a.client, i.Name, st.seq, seq)
			news = news || st.acked != contentOf(i.Version)
			st.acked, st.seq = contentOf(i.Version), seq
			a.ackedPart(i)
			if was.content == st.acked {
				was.waits = 0
			}
			a.unacked.note(st, was)
		}
	}
	return news
}

func (a *Acks) take(nonce string) (Response, bool) {
	i := a.find(nonce)
	if i < 0 {
		return Response{}, false
	}
	s := a.pending[i]
	a.pending = slices.Delete(a.pending, i, i+1)
	return s, true
}

func (a *Acks) find(nonce string) int {
	if nonce == "" {
		return -1
	}
	return slices.IndexFunc(a.pending, func(s Response) bool { return s.Nonce == nonce })
}
