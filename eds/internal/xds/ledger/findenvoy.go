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
	// A recent arrival usually has the answer, which avoids a scan of all clients under the lock.
	machine, arrivedRecently := l.findArrival(since, streaming, polling)
	if machine != "" {
		return machine, true
	}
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
	return "", arrivedRecently
}

// findArrival returns the machine's name from the first of the keys that has arrived after since. The caller must hold
// mu.
func (l *Ledger) findArrival(since time.Time, keys ...ClientKey) (machine string, found bool) {
	for _, key := range keys {
		if a := l.arrivals[key]; a.at.After(since) {
			return a.host, true
		}
	}
	return "", false
}
