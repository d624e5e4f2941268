package dns

import (
	"maps"
	"net/netip"
	"sync"
	"time"
)

const (
	tcpRetryWindow = time.Second // A resolver that retries over TCP does so within this time.
	// After this time the client is tested again, because the address may have been reused.
	tcpRetryTTL       = time.Hour
	maxTrackedClients = 10_000
)

// tcpRetryTracker detects clients that do not retry over TCP after a truncated UDP response. HAProxy treats a truncated
// address list as an error and drops all servers, and other clients have TCP blocked by a firewall. Such clients get as
// many records as fit, without the truncation bit. Resolvers that do retry still need the bit, because they cache the
// response for many clients.
type tcpRetryTracker struct {
	mu          sync.Mutex
	truncatedAt map[netip.Addr]time.Time // When each client was sent the truncation bit. A TCP query removes the entry.
	lastSweep   time.Time
}

// recordTruncation records that a UDP response to client is incomplete, and reports whether the response should have
// the truncation bit. It should, unless the client was sent the bit earlier and did not retry over TCP in time, or the
// tracker is full.
func (r *tcpRetryTracker) recordTruncation(client netip.Addr, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if since, pending := r.truncatedAt[client]; pending && now.Sub(since) < tcpRetryTTL {
		return now.Sub(since) < tcpRetryWindow
	}
	if len(r.truncatedAt) >= maxTrackedClients && now.Sub(r.lastSweep) > time.Minute {
		r.lastSweep = now
		maps.DeleteFunc(r.truncatedAt, func(_ netip.Addr, since time.Time) bool { return now.Sub(since) >= tcpRetryTTL })
	}
	if len(r.truncatedAt) >= maxTrackedClients {
		return false
	}
	r.truncatedAt[client] = now
	return true
}

// recordTCPQuery records that client has sent a query over TCP.
func (r *tcpRetryTracker) recordTCPQuery(client netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.truncatedAt, client)
}
