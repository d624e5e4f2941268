package ledger

import (
	"slices"
	"time"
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
	comeBack  = 5 * time.Second
	moveOn    = 2500 * time.Millisecond
	maxBroken = 10_000
)

// Close removes a stream. A stream that broke still counts as a client for a grace period. If that stream was itself a
// reconnection, it replaces the older broken stream of its node. Close reports whether this was the last client of its
// process.
func (l *Ledger) Close(c *Account, broke bool, now time.Time) (who Who, last bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.streams, c)
	if l.from[c.from]--; l.from[c.from] <= 0 {
		delete(l.from, c.from)
	}
	l.counted(c, -1)
	who, last = c.who(), l.silent(c)
	for len(l.broken) > 0 && l.broken[0].past(now) { // The list is ordered oldest first.
		l.broken[0], l.broken = nil, l.broken[1:]
	}
	if !broke {
		return who, last
	}
	before := func(b *Account) bool {
		return b.node == c.node && !c.connected.Before(b.broke) && b.Acks.shares(&c.Acks)
	}
	if i := slices.IndexFunc(l.broken, before); i >= 0 {
		l.broken = slices.Delete(l.broken, i, i+1)
	}
	if len(l.broken) < maxBroken {
		c.broke = now
		l.broken = append(l.broken, c)
	}
	return who, last
}

// brokenClients returns the progress of the clients whose stream for name broke and that have not reconnected.
// connectTimes holds the connection times of the current subscribers, by node ID. A client that connected after a
// stream of its node broke replaces exactly one broken stream, because several Envoys may share a node ID. The caller
// must hold mu.
func (l *Ledger) away(name string, here map[string][]time.Time, now time.Time) (list []clientSeq) {
	// Start with the newest, because a client that connected after it could replace any of the streams.
	for _, b := range slices.Backward(l.broken) {
		seq, parts, asked := b.Acks.progress(name)
		if !asked || b.past(now) {
			continue
		}
		came := here[b.node]
		if i := slices.IndexFunc(came, func(at time.Time) bool { return !at.Before(b.broke) }); i >= 0 {
			here[b.node] = slices.Delete(came, i, i+1)
			continue
		}
		list = append(list, b.at(seq, parts))
	}
	return list
}

// isPastGrace reports whether the grace period of a broken stream is over.
func (c *Account) past(now time.Time) bool {
	limit := comeBack
	if c.SentAway.Load() {
		limit = moveOn
	}
	return now.Sub(c.broke) >= limit
}

// sharesName reports whether the two clients subscribe to at least one common name.
func (a *Acks) shares(other *Acks) bool {
	names, _, _ := a.list()
	return slices.ContainsFunc(names, func(s Progress) bool {
		_, asked := other.seq(s.Name)
		return asked
	})
}

// MarkCertExpired records that a client's certificate has expired, and returns the client's node ID.
func (l *Ledger) Expire(c *Account, end time.Time) (node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.streams[c]; ok && c.expired.IsZero() {
		l.counted(c, -1)
		c.expired = end
		l.counted(c, 1)
	}
	return c.node
}
