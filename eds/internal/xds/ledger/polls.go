package ledger

import (
	"crypto/sha256"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// The bounds of the table of REST clients.
const (
	slowly      = 16               // how slowly a long interval is forgotten
	minPollLife = 60 * time.Second // a REST client without a poll for so long is gone,
	missedPolls = 3                // or, once it has polled for as long, comeBack after so many missed ones

	// Any peer that can send a request can appear as many REST clients.
	pollersShare = 2  // one client in so many may poll, so that there is room for streams
	addressShare = 10 // and one in so many from one address,
	minPollers   = 16
	maxPollNames = 16 << 20 // bytes of all their names
)

// pollShare is what the REST clients of an address have.
type pollShare struct{ pollers, bytes int }

// Poller identifies a REST client. The address without the port is in it, so that
// two nodes that share an id do not acknowledge for each other.
type Poller struct {
	transport, node, host string
	names                 [sha256.Size]byte // digest
	size                  int               // bytes of the names
}

// PollerOf returns the client that polls for names from address, ip:port.
func PollerOf(transport, node, address string, names []string) Poller {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	joined := strings.Join(names, "\xff") // in no UTF-8 string
	return Poller{transport: transport, node: sanitize.Clip(node, MaxNode), host: strings.Clone(host), names: sha256.Sum256([]byte(joined)), size: len(joined)}
}

// from is the address that a poller's connections count for.
func (p Poller) from() netip.Addr {
	addr, _ := netip.ParseAddr(p.host) // all of those that have none share one allowance
	return fleet.Party(addr)
}

// Poll finds or adds the REST client behind a poll; false when there are too many.
func (l *Ledger) Poll(key Poller, peer string, now time.Time) (*Account, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.pollers[key]
	if c != nil && !c.gone(now) {
		c.interval = max(now.Sub(c.seen), c.interval-c.interval/slowly) // several may poll as one, at the same time
		c.peer = peer
		return c, true
	}
	if c != nil {
		l.drop(key, c)
	}
	if !l.room(now) || !l.roomToPoll(key, now) {
		return nil, false
	}
	c = l.account(key.transport, key.from(), peer, now)
	l.pollers[key] = c
	l.share(key, 1)
	l.counted(c, 1)
	return c, true
}

// drop forgets a REST client. The caller holds mu.
func (l *Ledger) drop(key Poller, c *Account) {
	delete(l.pollers, key)
	l.share(key, -1)
	l.counted(c, -1)
	l.silent(c)
}

// share counts a REST client of an address in, with n 1, or out, with -1. The caller holds
// mu.
func (l *Ledger) share(key Poller, n int) {
	from := key.from()
	s := l.shares[from]
	s.pollers, s.bytes = s.pollers+n, s.bytes+n*key.size
	if l.shares[from] = s; s.pollers == 0 {
		delete(l.shares, from)
	}
}

// roomToPoll is room among the REST clients, and among those from one address.
func (l *Ledger) roomToPoll(key Poller, now time.Time) bool {
	all, each, from := max(1, l.max/pollersShare), max(minPollers, l.max/addressShare), key.from()
	room := func() bool {
		s := l.shares[from]
		return len(l.pollers) < all && s.pollers < each && s.bytes+key.size <= maxPollNames
	}
	if !room() {
		l.sweep(now)
	}
	return room()
}

// gone reports whether a REST client has missed its polls. It continues to route by what
// it received last, so it is not gone while it may be between two polls, nor while it
// waits for an answer.
func (c *Account) gone(now time.Time) bool {
	if c.held > 0 {
		return false
	}
	missed := missedPolls * c.interval
	if c.seen.Sub(c.connected) >= minPollLife {
		return now.Sub(c.seen) > missed+comeBack
	}
	return now.Sub(c.seen) > max(minPollLife, missed)
}

// Hold counts a held poll of c; false when its address has most of them already.
func (l *Ledger) Hold(c *Account, most int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held[c.from] >= most {
		return false
	}
	l.held[c.from]++
	c.held++
	return true
}

// Release ends that: the next poll of the client is expected from now on.
func (l *Ledger) Release(c *Account, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held[c.from]--; l.held[c.from] == 0 {
		delete(l.held, c.from)
	}
	c.held--
	c.seen = now
}

// Held returns how many polls are held now.
func (l *Ledger) Held() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, of := range l.held {
		n += of
	}
	return n
}
