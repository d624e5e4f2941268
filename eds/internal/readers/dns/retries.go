package dns

import (
	"maps"
	"net/netip"
	"sync"
	"time"
)

const (
	retryWithin = time.Second // A resolver that retries over TCP does so within this time.
	// After this time the client is tested again, because the address may have been reused.
	retryAgain = time.Hour
	maxRetries = 10_000
)

// tcpRetryTracker detects clients that do not retry over TCP after a truncated UDP response. HAProxy treats a truncated
// address list as an error and drops all servers, and other clients have TCP blocked by a firewall. Such clients get as
// many records as fit, without the truncation bit. Resolvers that do retry still need the bit, because they cache the
// response for many clients.
type retries struct {
	mu    sync.Mutex
	told  map[netip.Addr]time.Time // When each client was sent the truncation bit. A TCP query removes the entry.
	swept time.Time
}

// shouldSetTruncated reports whether a truncated response to client should have the truncation bit.
func (r *retries) tell(client netip.Addr, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if since, told := r.told[client]; told && now.Sub(since) < retryAgain {
		return now.Sub(since) < retryWithin
	}
	if len(r.told) >= maxRetries && now.Sub(r.swept) > time.Minute {
		r.swept = now
		maps.DeleteFunc(r.told, func(_ netip.Addr, since time.Time) bool { return now.Sub(since) >= retryAgain })
	}
	if len(r.told) >= maxRetries {
		return false
	}
	r.told[client] = now
	return true
}

// recordTCPQuery records that client has sent a query over TCP.
func (r *retries) came(client netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.told, client)
}
