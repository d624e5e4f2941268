package client

import (
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// demotionTime is how long a server that has timed out is tried last.
const demotionTime = 30 * time.Second

// recentTimeouts remembers which servers have timed out. A hung server still accepts connections, and a write that has been
// sent to it cannot be repeated elsewhere, so it would otherwise block every change. The zero value is ready for use.
type recentTimeouts struct {
	mu       sync.Mutex
	byServer map[string]time.Time
}

// observe notes the outcome of a request to server.
func (t *recentTimeouts) observe(server string, err error) {
	if netErr, ok := errors.AsType[net.Error](err); !ok || !netErr.Timeout() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byServer == nil {
		t.byServer = make(map[string]time.Time)
	}
	t.byServer[server] = time.Now()
}

// order returns a copy of servers in which those that have timed out come last, with the latest timeout at the end.
func (t *recentTimeouts) order(servers []string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byServer, func(_ string, at time.Time) bool { return time.Since(at) >= demotionTime })
	return slices.SortedStableFunc(slices.Values(servers), func(a, b string) int { return t.byServer[a].Compare(t.byServer[b]) })
}
