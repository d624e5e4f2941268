package ledger

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

// An Envoy whose stream breaks keeps routing with the last configuration that it received, and reconnects by itself.
// That takes half a second with Envoy's defaults, up to two seconds with our bootstrap, and longer if the network is at
// fault. Until it reconnects, its last acknowledgements still count. It may never reconnect, so reconnectGrace limits
// the wait to less than the timeout of a drain.
//
// If this server closed the stream to redirect the Envoy, the network is not at fault, and the shorter redirectGrace
// applies. The Envoy reaches another server after a single backoff, which is at most 2 s with our bootstrap and 1 s
// with its defaults.
const (
	reconnectGrace = draintime.ReconnectGrace
	redirectGrace  = draintime.MaxReconnectBackoff + 500*time.Millisecond
	maxBroken      = 10_000
)

// Close removes a stream. A stream that broke still counts as a client for a grace period. If that stream was itself a
// reconnection, it replaces the older broken stream of its node. Close reports whether this was the last client of its
// process.
func (l *Ledger) Close(c *Account, broke bool, now time.Time) (who Identity, last bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.streams, c)
	delete(l.nacked, c)
	delete(l.forwarding, c)
	if l.streamsByAddress[c.machine]--; l.streamsByAddress[c.machine] <= 0 {
		delete(l.streamsByAddress, c.machine)
	}
	l.adjustCount(c, -1)
	who, last = c.identity(), l.leaveProcess(c, now)
	for len(l.broken) > 0 && l.broken[0].isPastGrace(now) { // The list is ordered oldest first.
		l.broken[0], l.broken = nil, l.broken[1:]
	}
	if !broke {
		return who, last
	}
	isPredecessor := func(b *Account) bool {
		return b.node == c.node && !c.connectedAt.Before(b.brokeAt) && b.Acks.sharesName(&c.Acks)
	}
	if i := slices.IndexFunc(l.broken, isPredecessor); i >= 0 {
		l.broken = slices.Delete(l.broken, i, i+1)
	}
	if len(l.broken) < maxBroken {
		c.brokeAt = now
		l.broken = append(l.broken, c)
		time.AfterFunc(c.grace(), l.progressed.Set) // A wait may depend on nothing but this client.
	}
	return who, last
}

// brokenClients returns the clients whose stream broke recently, that subscribed to something, and that have not
// reconnected. connectTimes holds the connection times of its current subscribers, by node ID. A client that connected
// after a stream of its node broke replaces exactly one broken stream, because several Envoys may share a node ID. The
// caller must hold mu.
func (l *Ledger) brokenClients(
	subscribes func(*Account) bool,
	connectTimes map[string][]time.Time,
	now time.Time,
) (list []*Account) {
	// Start with the newest, because a client that connected after it could replace any of the streams.
	for _, b := range slices.Backward(l.broken) {
		if b.isPastGrace(now) || !subscribes(b) {
			continue
		}
		times := connectTimes[b.node]
		if i := slices.IndexFunc(times, func(at time.Time) bool { return !at.Before(b.brokeAt) }); i >= 0 {
			connectTimes[b.node] = slices.Delete(times, i, i+1)
			continue
		}
		list = append(list, b)
	}
	return list
}

// BrokenEnvoys returns the Envoys whose stream for a resource type (see TypeProgress) broke recently, and that have not
// reconnected.
func (l *Ledger) BrokenEnvoys(typeName string) []*Account {
	l.mu.Lock()
	defer l.mu.Unlock()
	subscribes := func(c *Account) bool {
		_, subscribed := c.Acks.AckedVersionOf(typeName)
		return subscribed && !c.Proxyless.Load()
	}
	now := time.Now()
	if len(l.brokenClients(subscribes, nil, now)) == 0 { // This saves a pass over all streams.
		return nil
	}
	connectTimes := make(map[string][]time.Time)
	for c := range l.streams {
		if subscribes(c) {
			connectTimes[c.node] = append(connectTimes[c.node], c.connectedAt)
		}
	}
	return l.brokenClients(subscribes, connectTimes, now)
}

// grace returns how long a broken stream still counts as a client.
func (c *Account) grace() time.Duration {
	if c.Redirected.Load() {
		return redirectGrace
	}
	return reconnectGrace
}

func (c *Account) isPastGrace(now time.Time) bool { return now.Sub(c.brokeAt) >= c.grace() }

// sharesName reports whether the two clients subscribe to at least one common name.
func (a *Acks) sharesName(other *Acks) bool {
	names, _, _ := a.snapshot()
	return slices.ContainsFunc(names, func(s Progress) bool {
		_, subscribed := other.lookupSeq(s.Name)
		return subscribed
	})
}

// MarkCertExpired records that a client's certificate has expired, and returns the client's node ID.
func (l *Ledger) MarkCertExpired(c *Account, expiry time.Time) (node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.streams[c]; ok && c.certExpiredAt.IsZero() {
		l.adjustCount(c, -1)
		c.certExpiredAt = expiry
		l.adjustCount(c, 1)
	}
	return c.node
}
