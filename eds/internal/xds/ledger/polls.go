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
	intervalDecay = 16               // The estimated poll interval shrinks by 1/16 with each poll.
	minPollerTTL  = 60 * time.Second // A new REST client expires after this long without a poll.
	// Once a client has polled for minPollerTTL, it expires reconnectGrace after missing this many polls.
	maxMissedPolls = 3

	// These limits exist because any peer that can send a request can pose as many REST clients.
	pollerShareDivisor   = 2  // At most half of all clients may be pollers, which leaves room for streams.
	addressShareDivisor  = 10 // At most a tenth of all clients may be pollers from one address.
	minPollersPerAddress = 16
	maxPollNameBytes     = 16 << 20 // Maximum total size of the names that one address polls for.
)

// pollUsage is the number of REST clients at an address, and the total size of their names in bytes.
type pollUsage struct{ pollers, bytes int }

// Poller identifies a REST client. Such a client has no connection to track, so the ledger recognizes it by its node
// ID, IP address and requested names, and forgets it once it stops polling. The IP address is included so that two
// nodes with the same ID cannot acknowledge for each other.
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
	return Poller{
		transport: transport,
		node:      sanitize.Clip(node, MaxNode),
		host:      strings.Clone(host),
		names:     sha256.Sum256([]byte(joined)),
		size:      len(joined),
	}
}

// machine returns the address that the per-address limits apply to.
func (p Poller) machine() netip.Addr {
	addr, _ := netip.ParseAddr(p.host) // All pollers without a valid IP address share one quota.
	return fleet.Party(addr)
}

// Poll finds or adds the REST client that sent a poll. It returns false if there are too many clients.
func (l *Ledger) Poll(key Poller, peer string, now time.Time) (*Account, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.pollers[key]
	if c != nil && !c.hasStoppedPolling(now) {
		// Use a decaying maximum, because several processes with the same identity may poll at the same moment.
		c.pollInterval = max(now.Sub(c.lastSeen), c.pollInterval-c.pollInterval/intervalDecay)
		c.peer = peer
		return c, true
	}
	if c != nil {
		l.removePoller(key, c, now)
	}
	if !l.hasRoom(now) || !l.hasRoomForPoller(key, now) {
		return nil, false
	}
	c = l.newAccount(key.transport, key.machine(), peer, now)
	c.poll = &pollState{id: key.id()}
	l.pollers[key] = c
	l.pollersByID[c.poll.id] = c
	l.adjustPollUsage(key, 1)
	l.adjustCount(c, 1)
	return c, true
}

// removePoller removes a REST client that has stopped polling. The caller must hold mu.
func (l *Ledger) removePoller(key Poller, c *Account, now time.Time) {
	// A client that never reported a version, such as curl, does not route requests.
	if c.poll.version != "" && !c.Barred.Load() {
		l.recordVanished(c, c.lastSeen, now)
	}
	delete(l.pollers, key)
	delete(l.pollersByID, c.poll.id)
	delete(l.nacked, c)
	l.adjustPollUsage(key, -1)
	l.adjustCount(c, -1)
	l.leaveProcess(c, now)
}

// adjustPollUsage adds a REST client to the usage of its address if n is 1, and removes it if n is -1. The caller must
// hold mu.
func (l *Ledger) adjustPollUsage(key Poller, n int) {
	machine := key.machine()
	usage := l.pollUsage[machine]
	usage.pollers += n
	usage.bytes += n * key.size
	l.pollUsage[machine] = usage
	if usage.pollers == 0 {
		delete(l.pollUsage, machine)
	}
}

// hasRoomForPoller reports whether another REST client fits within the overall and per-address limits.
func (l *Ledger) hasRoomForPoller(key Poller, now time.Time) bool {
	maxTotal := max(1,
		l.maxClients/pollerShareDivisor)
	maxPerAddress := max(minPollersPerAddress, l.maxClients/addressShareDivisor)
	machine := key.machine()
	fits := func() bool {
		usage := l.pollUsage[machine]
		return len(l.pollers) < maxTotal && usage.pollers < maxPerAddress && usage.bytes+key.size <= maxPollNameBytes
	}
	if !fits() {
		l.sweep(now)
	}
	return fits()
}

// hasStoppedPolling reports whether a REST client has expired. The client keeps routing with the last response that it
// received, so it must not expire between two polls or during a long poll.
func (c *Account) hasStoppedPolling(now time.Time) bool {
	if c.longPolls > 0 {
		return false
	}
	missed := maxMissedPolls * c.pollInterval
	if c.lastSeen.Sub(c.connectedAt) >= minPollerTTL {
		return now.Sub(c.lastSeen) > missed+reconnectGrace
	}
	return now.Sub(c.lastSeen) > max(minPollerTTL, missed)
}

// BeginLongPoll records the start of a long poll. It returns false if the client's address already has limit long polls
// in progress.
func (l *Ledger) BeginLongPoll(c *Account, limit int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.longPolls[c.machine] >= limit {
		return false
	}
	l.longPolls[c.machine]++
	c.longPolls++
	return true
}

// EndLongPoll records the end of a long poll. The time until the client's next poll is measured from now.
func (l *Ledger) EndLongPoll(c *Account, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.longPolls[c.machine]--; l.longPolls[c.machine] == 0 {
		delete(l.longPolls, c.machine)
	}
	c.longPolls--
	c.lastSeen = now
}

// LongPolls returns the number of long polls in progress.
func (l *Ledger) LongPolls() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, count := range l.longPolls {
		n += count
	}
	return n
}
