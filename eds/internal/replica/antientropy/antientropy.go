// Package antientropy replicates overrides and registrations among EDS servers. A new record is pushed to every other
// server at once. In addition, each pair of servers runs anti-entropy when they first meet and then every second: they
// compare bucket checksums, exchange the stamps in the buckets that differ, and send each other the missing records. A
// lost message therefore delays a record by about a second.
//
// The messages go directly between EDS servers. memberlist's push/pull is not used, because among a hundred upstreams
// two servers would rarely pick each other, and upstreams would receive data that they do not need. A server that has
// just started waits up to 3 seconds to catch up before it serves clients.
package antientropy

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	compareEvery = time.Second
	// Longest delay between stamp exchanges with a server whose records stay different.
	compareMost = 10 * time.Second
	inboxBytes  = 16 << 20    // Limit on received messages that have not been processed.
	warnEvery   = time.Minute // Minimum time between two warnings about the same error.
)

// Record is a value that EDS servers replicate.
type Record interface {
	// Returns the record's ID, which is the same on every server, and the stamp of this version.
	Version() (id string, made replica.Stamp)
	Length() int // Returns the approximate encoded size in bytes.
	// Reports whether the earliest EDS servers would reject a message that contains the record.
	Later() bool
}

// Store is a last-writer-wins map that a Replicator keeps in sync. OutboxReady is signaled when DrainOutbox has local
// changes to return.
type Store[R Record] interface {
	Server() uuid.UUID
	Digest() replica.Digest
	Held(wanted func(bucket byte) bool) []R
	Restamp() // Corrects stamps from a wrong clock. Called every second.
	Merge(others []R) ([]R, error)
	Made() <-chan struct{}
	TakeMade() []R
}

// Options are the dependencies of a Replicator.
type Options[R Record] struct {
	What   string    // Plural name of the records, for log messages.
	Self   uuid.UUID // This server's member ID.
	Store  Store[R]
	Encode func([]R) ([]byte, error)
	Decode func([]byte) ([]R, error)              // Skips invalid records and reports them in the error.
	Send   func(to *fleet.Member, b []byte) error // Must have a timeout and be safe for concurrent use.
	Logger *slog.Logger
}

// Replicator keeps one Store in sync with the other EDS servers.
type Sharer[R Record] struct {
	Options[R]
	members latest.Value[[]*fleet.Member]
	arrived latest.Signal

	mu    sync.Mutex // Guards the fields below.
	inbox []letter
	size  int

	behind atomic.Int32 // Number of peers whose digest has not matched ours yet.
	again  latest.Signal

	// Only Run uses the fields below.
	address netip.AddrPort // This server's gossip address.
	peers   map[uuid.UUID]*peer[R]
	sent    chan result
	warned  map[string]time.Time
}

// message is a received message and its sender.
type letter struct {
	from *fleet.Member
	b    []byte
}

// New returns a Replicator. It does nothing until Run is called.
func New[R Record](opts Options[R]) *Sharer[R] {
	return &Sharer[R]{
		Options: opts, members: latest.New[[]*fleet.Member](), arrived: latest.NewSignal(), again: latest.NewSignal(),
		peers: make(map[uuid.UUID]*peer[R]), sent: make(chan result), warned: make(map[string]time.Time),
	}
}

// SetMembers updates the list of gossip members. It never blocks. Calls must not be concurrent, and the slice must not
// be modified afterwards.
func (s *Sharer[R]) Members(members []*fleet.Member) {
	s.members.Put(members)
}

// Receive queues a message from another EDS server. It never blocks: if the inbox is full, the message is dropped and
// the next comparison repairs the loss. It is safe for concurrent use.
func (s *Sharer[R]) Receive(from *fleet.Member, b []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.size+len(b) > inboxBytes {
		return
	}
	s.inbox, s.size = append(s.inbox, letter{from, b}), s.size+len(b)
	s.arrived.Set()
}

// Run replicates until ctx is done, and then waits for the sends in progress.
func (s *Sharer[R]) Run(ctx context.Context) {
	var sending sync.WaitGroup
	defer sending.Wait()
	tick := time.NewTicker(compareEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case members := <-s.members:
			s.meet(members)
		case <-s.Store.Made():
			s.spread(s.Store.TakeMade())
		case <-s.arrived:
			s.read(time.Now())
		case <-s.again:
			for _, p := range s.peers {
				p.agreed = false
				s.sums(p)
			}
		case r := <-s.sent:
			s.done(r)
		case <-tick.C:
			s.Store.Restamp()
			for _, p := range s.peers {
				s.compare(p)
			}
		}
		behind := int32(0)
		for _, p := range s.peers {
			s.send(ctx, &sending, p)
			if !p.agreed && !s.replaces(p) {
				behind++
			}
		}
		s.behind.Store(behind)
	}
}

// IsBehind reports whether another EDS server may have records that this one has never received. It is safe for
// concurrent use.
func (s *Sharer[R]) Behind() bool { return s.behind.Load() > 0 }

// Resync starts a comparison with every other server, for use after this process was paused. IsBehind reports true
// until the digests match. Resync never blocks and is safe for concurrent use.
func (s *Sharer[R]) Again() { s.again.Set() }

// updatePeers updates the set of other EDS servers, and starts a comparison with new ones.
func (s *Sharer[R]) meet(members []*fleet.Member) {
	there := make(map[uuid.UUID]bool)
	for _, m := range members {
		if m.ID == s.Self {
			s.address = m.Gossip
		}
		if m.Role != fleet.RoleEDS || m.Liveness != fleet.Alive || m.Quarantine != "" || m.ID == s.Self {
			continue
		}
		there[m.ID] = true
		if p := s.peers[m.ID]; p != nil {
			p.member = m
			continue
		}
		s.peers[m.ID] = &peer[R]{member: m}
		s.compare(s.peers[m.ID])
	}
	for id := range s.peers {
		if !there[id] {
			delete(s.peers, id)
		}
	}
}

// isPredecessor reports whether p had this server's address before. Such a peer has exited, although gossip takes a few
// seconds to notice.
func (s *Sharer[R]) replaces(p *peer[R]) bool {
	return s.address.IsValid() && p.member.Gossip == s.address
}

// startComparison sends our digest to p, if it is our turn. In each pair, the server with the higher ID starts.
func (s *Sharer[R]) compare(p *peer[R]) {
	if p.member.ID.String() < s.Self.String() {
		s.sums(p)
	}
}

// sendDigest sends our digest to p. Until the digests have matched once, it also asks p to confirm a match.
func (s *Sharer[R]) sums(p *peer[R]) {
	k := kindDigest
	if !p.agreed {
		k = kindAsk
	}
	p.push(encodeDigest(k, s.Store.Digest()))
}

// broadcast queues local changes for all peers.
func (s *Sharer[R]) spread(made []R) {
	for _, p := range s.peers {
		p.made(made)
	}
}

// processInbox handles all queued messages, in three steps. It answers stamp lists first, so that a local record which
// is about to be replaced still reaches servers that never saw it. Then it merges all records in one write. It compares
// digests last, when they include those records.
func (s *Sharer[R]) read(now time.Time) {
	s.mu.Lock()
	inbox := s.inbox
	s.inbox, s.size = nil, 0
	s.mu.Unlock()
	var records []R
	var others []letter
	for _, l := range inbox {
		if holds(l) {
			s.warn(now, l.from, s.answer(now, l))
			continue
		}
		if len(l.b) == 0 || kind(l.b[0]) != kindRecords && kind(l.b[0]) != kindLater {
			others = append(others, l)
			continue
		}
		list, err := s.Decode(l.b[1:])
		s.warn(now, l.from, err)
		records = append(records, list...)
	}
	if len(records) > 0 {
		defer s.recompare(inbox)
		news, err := s.Store.Merge(records)
		s.warn(now, inbox[0].from, err)
		if len(news) > 0 {
			s.Logger.Info(s.What+" received from another EDS server", s.What, len(news))
		}
	}
	for _, l := range others {
		s.warn(now, l.from, s.answer(now, l))
	}
}

// hasStamps reports whether a message contains a stamp list.
func holds(l letter) bool {
	return len(l.b) > 0 && (kind(l.b[0]) == kindStamps || kind(l.b[0]) == kindAnswer)
}

// recompare sends our digest at once to the senders that are not in sync yet, without waiting for the next tick.
func (s *Sharer[R]) recompare(inbox []letter) {
	for _, l := range inbox {
		if p := s.peers[l.from.ID]; p != nil && !p.agreed && len(p.queue) == 0 {
			s.sums(p)
		}
	}
}

// handleSyncMessage handles a digest or a stamp list.
func (s *Sharer[R]) answer(now time.Time, l letter) error {
	p := s.peers[l.from.ID]
	if p == nil || len(l.b) == 0 { // The sender learned about us before we learned about it. It will retry.
		return nil
	}
	switch k := kind(l.b[0]); k {
	case kindDigest, kindAsk:
		d, err := decodeDigest(l.b[1:])
		if err != nil {
			return err
		}
		sums := [2]replica.Digest{d, s.Store.Digest()}
		same := sums[0] == sums[1]
		p.agreed = p.agreed || same
		if p.exchange(now, sums) {
			in := differing(sums)
			p.push(stampsOf(in, s.Store.Held(in.has)).encode(kindStamps))
		} else if same && k == kindAsk {
			p.push(encodeDigest(kindDigest, d))
		}
		return nil
	case kindStamps, kindAnswer:
		theirs, err := decodeStamps(l.b[1:])
		if err != nil {
			return err
		}
		return s.help(p, theirs, k == kindStamps)
	default: // Ignore kinds from newer versions.
		return nil
	}
}

// sendMissing sends p the records that it lacks. If mayReply is set and p has records that we need, it also sends our
// stamps, which prompts p to send them.
func (s *Sharer[R]) help(p *peer[R], theirs stamps, ask bool) error {
	held := s.Store.Held(theirs.in.has)
	lacks, wants := compare(held, theirs.held, s.Store.Server())
	if ask && wants {
		p.push(stampsOf(theirs.in, held).encode(kindAnswer))
	}
	messages, err := chunks(lacks, s.Encode)
	for _, b := range messages {
		p.push(b)
	}
	return err
}

// diffStamps compares our records with another server's stamps. It returns the records to send, and whether we need any
// of theirs. A record that was made here and has been superseded there is sent too, so that it appears in that server's
// audit log. For the same reason, we need superseded records that other servers made.
func compare[R Record](held []R, theirs map[string]replica.Stamp, self uuid.UUID) (lacks []R, wants bool) {
	same := 0
	for _, o := range held {
		id, made := o.Version()
		stamp, ok := theirs[id]
		c := made.Compare(stamp)
		if ok {
			same++
			wants = wants || c < 0 || c > 0 && stamp.Server != self
		}
		if !ok || c > 0 || c < 0 && made.Server == self {
			lacks = append(lacks, o)
		}
	}
	return lacks, wants || same < len(theirs)
}

// warn logs err, if it is not nil. Repeats within warnInterval are logged at debug level.
func (s *Sharer[R]) warn(now time.Time, from *fleet.Member, err error) {
	if err == nil {
		return
	}
	level := slog.LevelWarn
	if now.Sub(s.warned[err.Error()]) < warnEvery {
		level = slog.LevelDebug
	} else {
		clear(s.warned) // Remember only the last error, to bound memory.
		s.warned[err.Error()] = now
	}
	message := "ignoring " + s.What + " from another EDS server"
	if errors.Is(err, replica.ErrUnwritten) {
		message = s.What + " from another EDS server are in force but cannot be written: look at the disk of --data-dir"
	}
	s.Logger.Log(context.Background(), level, message, "server", from.ID, "err", err)
}
