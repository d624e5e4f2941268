// Package ledger records what each xDS client was sent and what it has acknowledged: who the
// clients are, how far each of them is with each name, and how many of them know the latest change
// of an endpoint, which receipts are based on. It knows names, versions and push sequence numbers,
// not what they stand for: another type of resource for the same clients needs an encoding, as
// package assignment is, and nothing new here.
package ledger

import (
	"iter"
	"maps"
	"math"
	"net/netip"
	"sync"
	"time"
	"unique"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// The bounds of the table of clients.
const (
	MaxNode = 256 // bytes of a node id

	// One address may have half of all streams. It may be that of many Envoys, each with
	// a stream for each of a thousand clusters.
	streamShare = 2
	minStreams  = 16
)

// Ledger is the table of all clients. Its methods may be called from any goroutine.
type Ledger struct {
	max   int
	names int // of one client, see Acks

	mu      sync.Mutex
	streams map[*Account]struct{}
	pollers map[Poller]*Account
	from    map[netip.Addr]int       // streams of each address
	shares  map[netip.Addr]pollShare // of REST clients
	held    map[netip.Addr]int       // polls of each address that are held now
	broken  []*Account               // streams that broke lately, oldest first

	processes map[process]int // clients of each that were heard

	count Count

	revision uint64 // grows with each client that connects, leaves, or sends a NACK

	pushing  sync.Mutex         // guards what follows; taken before mu
	services map[string]*pushes // what was pushed, by service
	removed  map[string]*pushes // those of them whose service no longer exists
	last     uint64             // push

	removals removals
	changes  *removals // nil: they are not measured

	moved latest.Signal // see Acked
}

// Count is how many clients there are.
type Count struct {
	Transports map[string]int // by transport
	NACKing    int            // of them, those with a NACK
	Expired    int            // and those whose certificate has ended
}

// New returns a Ledger for at most so many clients, and so many names of each.
func New(clients, names int) *Ledger {
	return &Ledger{
		max: clients, names: names, streams: make(map[*Account]struct{}), pollers: make(map[Poller]*Account),
		from: make(map[netip.Addr]int), shares: make(map[netip.Addr]pollShare), held: make(map[netip.Addr]int),
		processes: make(map[process]int), count: Count{Transports: make(map[string]int)},
		services: make(map[string]*pushes), removed: make(map[string]*pushes), moved: latest.NewSignal(),
	}
}

// Count returns how many clients there are. It is cheap, however many there are.
func (l *Ledger) Count() Count {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sweep(time.Now())
	return Count{Transports: maps.Clone(l.count.Transports), NACKing: l.count.NACKing, Expired: l.count.Expired}
}

// counted counts a client in, with n 1, or out, with -1. The caller holds mu.
func (l *Ledger) counted(c *Account, n int) {
	l.revision++
	l.count.Transports[c.Transport] += n
	if c.refused {
		l.count.NACKing += n
	}
	if !c.expired.IsZero() {
		l.count.Expired += n
	}
}

// Open adds a stream; false when there are too many clients.
func (l *Ledger) Open(transport, peer string, now time.Time) (*Account, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := fleet.PartyOf(peer)
	if !l.room(now) || l.from[from] >= max(minStreams, l.max/streamShare) {
		return nil, false
	}
	c := l.account(transport, from, peer, now)
	l.streams[c] = struct{}{}
	l.from[from]++
	l.counted(c, 1)
	return c, true
}

// Who says which client it is.
type Who struct{ Node, Transport, Peer string }

// process is what runs an xDS client, as far as can be told. An Envoy without ADS opens a
// stream for each of its clusters.
type process struct {
	node, transport string
	from            netip.Addr
}

func (c *Account) process() process { return process{c.node, c.Transport, c.from} }

// who returns what identifies c. The caller holds mu.
func (c *Account) who() Who { return Who{c.node, c.Transport, c.peer} }

// Heard notes a request, which names its node at least if it is the first one. It reports
// whether no other client of that process was heard before.
func (l *Ledger) Heard(c *Account, node string, rejects bool, now time.Time) (who Who, first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rejects && !c.refused {
		l.counted(c, -1)
		c.refused = true
		l.counted(c, 1)
	}
	if rejects || node != "" && c.node == "" {
		l.revision++
	}
	c.seen = now
	if !c.heard || c.node == "" && node != "" {
		l.silent(c) // under no name
		c.heard, c.node = true, sanitize.Shorten(node, MaxNode)
		l.processes[c.process()]++
		first = l.processes[c.process()] == 1
	}
	return c.who(), first
}

// silent notes that no more is heard of c, and reports whether that is so of all clients
// of its process. The caller holds mu.
func (l *Ledger) silent(c *Account) (last bool) {
	if !c.heard {
		return false
	}
	p := c.process()
	if l.processes[p]--; l.processes[p] > 0 {
		return false
	}
	delete(l.processes, p)
	return true
}

// swept removes REST clients that are gone, and returns the revision of the rest.
func (l *Ledger) swept(now time.Time) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sweep(now)
	return l.revision
}

// AckedByAll returns for each of names the push sequence number as of which every
// stream that asked for it has acknowledged it: the highest number when none
// asked. It takes one walk over the streams, however many names there are.
func (l *Ledger) AckedByAll(names []string) map[string]uint64 {
	acked := make(map[string]uint64, len(names))
	for _, name := range names {
		acked[name] = math.MaxUint64
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.streams {
		c.Acks.lower(acked)
	}
	return acked
}

// all walks over the streams and the REST clients that still poll. The caller holds mu.
func (l *Ledger) all(now time.Time) iter.Seq[*Account] {
	return func(yield func(*Account) bool) {
		for c := range l.streams {
			if !yield(c) {
				return
			}
		}
		for _, c := range l.pollers {
			if !c.gone(now) && !yield(c) {
				return
			}
		}
	}
}

// acking walks over those of all that are waited for.
func (l *Ledger) acking(now time.Time) iter.Seq[*Account] {
	return func(yield func(*Account) bool) {
		for c := range l.all(now) {
			if !c.Barred.Load() && !yield(c) {
				return
			}
		}
	}
}

// Subscribers returns how many clients name has.
func (l *Ledger) Subscribers(name string) int { return len(l.ackedBy(name)) }

// ackedBy returns what each client of name has acknowledged. A stream that broke
// lately counts as one, until its node has opened another one.
func (l *Ledger) ackedBy(name string) []clientSeq {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	var list []clientSeq
	here := make(map[string][]time.Time) // when the clients connected, by node; empty if no stream broke
	handle, at := unique.Make(name), 0
	add := func(c *Account) {
		seq, parts, asked := c.Acks.progressNear(handle, &at)
		if !asked {
			return
		}
		list = append(list, c.at(seq, parts))
		if len(l.broken) > 0 {
			here[c.node] = append(here[c.node], c.connected)
		}
	}
	for c := range l.acking(now) {
		add(c)
	}
	return append(list, l.away(name, here, now)...)
}

// room reports whether there is room for a client; if there is none, it first removes REST
// clients that are gone.
func (l *Ledger) room(now time.Time) bool {
	if len(l.streams)+len(l.pollers) >= l.max {
		l.sweep(now)
	}
	return len(l.streams)+len(l.pollers) < l.max
}

func (l *Ledger) sweep(now time.Time) {
	for key, c := range l.pollers {
		if c.gone(now) {
			l.drop(key, c)
		}
	}
}
