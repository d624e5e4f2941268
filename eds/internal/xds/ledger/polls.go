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

// Timeouts and limits for REST clients, which are also called pollers.
const (
	slowly      = 16               // The estimated poll interval shrinks by 1/16 with each poll.
	minPollLife = 60 * time.Second // A new REST client expires after this long without a poll.
	// Once a client has polled for minPollerTTL, it expires reconnectGrace after missing this many polls.
	missedPolls = 3

	// These limits exist because any peer that can send a request can pose as many REST clients.
	pollersShare = 2  // At most half of all clients may be pollers, which leaves room for streams.
	addressShare = 10 // At most a tenth of all clients may be pollers from one address.
	minPollers   = 16
	maxPollNames = 16 << 20 // Maximum total size of the names that one address polls for.
)

// pollUsage is the number of REST clients at an address, and the total size of their names in bytes.
type pollShare struct{ pollers, bytes int }

// Poller identifies a REST client. It includes the IP address, so that two nodes with the same ID cannot acknowledge
// for each other.
type Poller struct {
	transport, node, host string
	names                 [sha256.Size]byte // Digest of the requested names.
	size                  int               // Total size of the names in bytes.
}

// PollerOf identifies the client that polls for names from address, which has the form ip:port.
func PollerOf(transport, node, address string, names []string) Poller {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	joined := strings.Join(names, "\xff") // The byte 0xff cannot occur in valid UTF-8.
	return Poller{transport: transport, node: sanitize.Clip(node, MaxNode), host: strings.Clone(host), names: sha256.Sum256([]byte(joined)), size: len(joined)}
}

// from returns the address that the per-address limits apply to.
func (p Poller) from() netip.Addr {
	addr, _ := netip.ParseAddr(p.host) // All pollers without a valid IP address share one quota.
	return fleet.Party(addr)
}

// Poll finds or adds the REST client that sent a poll. It returns false if there are too many clients.
func (l *Ledger) Poll(key Poller, peer string, now time.Time) (*Account, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.pollers[key]
	if c != nil && !c.gone(now) {
		// Use a decaying maximum, because several processes with the same identity may poll at the same moment.
		c.interval = max(now.Sub(c.seen), c.interval-c.interval/slowly)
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

// removePoller removes a REST client. The caller must hold mu.
func (l *Ledger) drop(key Poller, c *Account) {
	delete(l.pollers, key)
	l.share(key, -1)
	l.counted(c, -1)
	l.silent(c)
}

// adjustPollUsage adds a REST client to the usage of its address if n is 1, and removes it if n is -1. The caller must
// hold mu.
func (l *Ledger) share(key Poller, n int) {
	from := key.from()
	s := l.shares[from]
	s.pollers, s.bytes = s.pollers+n, s.bytes+n*key.size
	if l.shares[from] = s; s.pollers == 0 {
		delete(l.shares, from)
	}
}

// hasRoomForPoller reports whether another REST client fits within the overall and per-address limits.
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

// hasStoppedPolling reports whether a REST client has expired. The client keeps routing with the last response that it
// received, so it must not expire between two polls or during a long poll.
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

// BeginLongPoll records the start of a long poll. It returns false if the client's address already has limit long polls
// in progress.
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

// EndLongPoll records the end of a long poll. The time until the client's next poll is measured from now.
func (l *Ledger) Release(c *Account, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held[c.from]--; l.held[c.from] == 0 {
		delete(l.held, c.from)
	}
	c.held--
	c.seen = now
}

// LongPolls returns the number of long polls in progress.
func (l *Ledger) Held() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, of := range l.held {
		n += of
	}
	return n
}
