// Package antientropy replicates records among EDS servers: overrides, and what programs have registered. A new one is sent to every other
// server at once. In addition each pair of servers compares checksums when they meet and every
// second, then the stamps where checksums differ, and sends what the other one lacks, so a lost
// message delays a record by a second.
//
// All of that are messages between EDS servers. memberlist's push/pull has no records in it:
// among a hundred upstreams two servers would seldom meet that way, and each upstream would be sent
// what it has no use for. A server that has just started waits up to 3 s until it has what the
// others have, before it answers clients.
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
	compareMost  = 10 * time.Second // between two exchanges with a server whose overrides stay different
	inboxBytes   = 16 << 20         // received, not yet processed
	warnEvery    = time.Minute      // between two log lines about the same error
)

// Record is what EDS servers share.
type Record interface {
	Version() (id string, made replica.Stamp) // which record it is, at every server, and which version of it
	Length() int                              // roughly, in bytes of what Encode returns
	Later() bool                              // whether the first versions of EDS servers refuse a message that has it
}

// Store has the records to share.
type Store[R Record] interface {
	Server() uuid.UUID
	Digest() replica.Digest
	Held(wanted func(bucket byte) bool) []R
	Restamp() // called each second
	Merge(others []R) ([]R, error)
	Made() <-chan struct{}
	TakeMade() []R
}

// Options are the dependencies of a Sharer.
type Options[R Record] struct {
	What   string    // its records, for the log
	Self   uuid.UUID // in the pool
	Store  Store[R]
	Encode func([]R) ([]byte, error)
	Decode func([]byte) ([]R, error)              // reads what Encode wrote at another server; the error names those that are left out
	Send   func(to *fleet.Member, b []byte) error // must return within a limited time; called from several goroutines
	Logger *slog.Logger
}

// Sharer replicates the records of one EDS server.
type Sharer[R Record] struct {
	Options[R]
	members latest.Value[[]*fleet.Member]
	arrived latest.Signal

	mu    sync.Mutex // guards the fields below
	inbox []letter
	size  int // bytes in inbox

	behind atomic.Int32 // number of peers that never had the same records
	again  latest.Signal

	// Owned by Run.
	address netip.AddrPort // of this server, in the pool
	peers   map[uuid.UUID]*peer[R]
	sent    chan result
	warned  map[string]time.Time
}

// letter is a message and its sender.
type letter struct {
	from *fleet.Member
	b    []byte
}

// New returns a Sharer, which does nothing until Run.
func New[R Record](opts Options[R]) *Sharer[R] {
	return &Sharer[R]{
		Options: opts, members: latest.New[[]*fleet.Member](), arrived: latest.NewSignal(), again: latest.NewSignal(),
		peers: make(map[uuid.UUID]*peer[R]), sent: make(chan result), warned: make(map[string]time.Time),
	}
}

// Members passes on the members of the pool. It never blocks. It has one caller at a time, and
// the slice must not be modified afterwards.
func (s *Sharer[R]) Members(members []*fleet.Member) {
	s.members.Put(members)
}

// Receive queues a message from another EDS server. It never blocks: messages that do not fit
// are dropped, and the next comparison makes up for them. Any goroutine may call it.
func (s *Sharer[R]) Receive(from *fleet.Member, b []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.size+len(b) > inboxBytes {
		return
	}
	s.inbox, s.size = append(s.inbox, letter{from, b}), s.size+len(b)
	s.arrived.Set()
}

// Run replicates until ctx ends, and waits for messages that are being sent.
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

// Behind reports whether an EDS server in the pool may have records that this one never
// received. Any goroutine may call it.
func (s *Sharer[R]) Behind() bool { return s.behind.Load() > 0 }

// Again has records compared with all other servers, since this one was paused. It is behind until
// that is done. It never blocks; any goroutine may call it.
func (s *Sharer[R]) Again() { s.again.Set() }

// meet updates the list of other EDS servers, and compares digests with new ones.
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

// replaces reports whether p had this server's address before. It has ended, which gossip notices
// seconds later.
func (s *Sharer[R]) replaces(p *peer[R]) bool {
	return s.address.IsValid() && p.member.Gossip == s.address
}

// compare sends the checksums to p. Of each pair, one server does so.
func (s *Sharer[R]) compare(p *peer[R]) {
	if p.member.ID.String() < s.Self.String() {
		s.sums(p)
	}
}

// sums sends the checksums to p, and asks for its own unless both were equal before.
func (s *Sharer[R]) sums(p *peer[R]) {
	k := kindDigest
	if !p.agreed {
		k = kindAsk
	}
	p.push(encodeDigest(k, s.Store.Digest()))
}

// spread sends new records of this server to all others.
func (s *Sharer[R]) spread(made []R) {
	for _, p := range s.peers {
		p.made(made)
	}
}

// read processes all messages that have arrived. Records are stored in one write before
// checksums are compared, but stamps are answered before that: a record made here that one of
// these replaces is sent to servers that never received it.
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

// holds reports whether a message has its sender's stamps.
func holds(l letter) bool {
	return len(l.b) > 0 && (kind(l.b[0]) == kindStamps || kind(l.b[0]) == kindAnswer)
}

// recompare compares digests at once with senders of records that never had the same
// ones as this server.
func (s *Sharer[R]) recompare(inbox []letter) {
	for _, l := range inbox {
		if p := s.peers[l.from.ID]; p != nil && !p.agreed && len(p.queue) == 0 {
			s.sums(p)
		}
	}
}

// answer processes a message that has no records.
func (s *Sharer[R]) answer(now time.Time, l letter) error {
	p := s.peers[l.from.ID]
	if p == nil || len(l.b) == 0 { // it knows this server before this server knows it, and will send again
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
	default: // from a later version
		return nil
	}
}

// help sends p what it lacks, and requests what is lacking here.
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

// compare returns which of the records in held another server lacks, and whether it has some
// that are lacking here. A record made here that a later one replaced there is sent, too, so
// that the audit there has it; so this server wants the earlier ones of others.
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

// warn logs an error, at debug level if it repeats the last one.
func (s *Sharer[R]) warn(now time.Time, from *fleet.Member, err error) {
	if err == nil {
		return
	}
	level := slog.LevelWarn
	if now.Sub(s.warned[err.Error()]) < warnEvery {
		level = slog.LevelDebug
	} else {
		clear(s.warned) // limits its size
		s.warned[err.Error()] = now
	}
	message := "ignoring " + s.What + " from another EDS server"
	if errors.Is(err, replica.ErrUnwritten) {
		message = s.What + " from another EDS server are in force but cannot be written: look at the disk of --data-dir"
	}
	s.Logger.Log(context.Background(), level, message, "server", from.ID, "err", err)
}
