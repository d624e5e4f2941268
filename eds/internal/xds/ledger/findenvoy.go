package ledger

import (
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// FindEnvoy reports whether an Envoy with the given node ID and address is a client of this server, or has arrived
// after since. It also returns the name of its machine, if that is known.
func (l *Ledger) FindEnvoy(node string, addr netip.Addr, since time.Time) (machine string, found bool) {
	node = sanitize.Shorten(node, MaxNode)
	streaming := ClientKey{node, addr, KindEnvoy}
	polling := ClientKey{node, addr, KindPoller}
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.streams {
		if c.key() == streaming {
			return c.host, true
		}
	}
	for _, c := range l.pollers {
		if c.key() == polling && c.lastSeen.After(since) {
			return c.host, true
		}
	}
	for _, key := range []ClientKey{streaming, polling} {
		if a := l.arrivals[key]; a.at.After(since) {
			return a.host, true
		}
	}
	return "", false
}
