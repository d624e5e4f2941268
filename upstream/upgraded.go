package upstream

import (
	"context"
	"net"
	"sync"
	"syscall"
	"time"
)

const (
	// upgradedPollInterval is how often upgradedConns.wait checks for closed connections.
	upgradedPollInterval = 20 * time.Millisecond

	// minPruneThreshold is the smallest number of tracked connections above which upgradedConns.add prunes the closed
	// ones.
	minPruneThreshold = 64
)

// upgradedConns tracks connections that handlers have hijacked, for example for WebSockets. http.Server no longer
// tracks those and does not report when they close, so they are polled.
type upgradedConns struct {
	mu             sync.Mutex
	conns          map[net.Conn]struct{}
	pruneThreshold int // Closed connections are pruned when the map grows beyond this size.
}

func newUpgradedConns() *upgradedConns {
	return &upgradedConns{conns: make(map[net.Conn]struct{}), pruneThreshold: minPruneThreshold}
}

func (u *upgradedConns) add(conn net.Conn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.conns[conn] = struct{}{}
	if len(u.conns) > u.pruneThreshold {
		u.prune()
		u.pruneThreshold = max(minPruneThreshold, 2*len(u.conns))
	}
}

// prune forgets closed connections. The caller must hold mu.
func (u *upgradedConns) prune() {
	for conn := range u.conns {
		if isConnClosed(conn) {
			delete(u.conns, conn)
		}
	}
}

// countOpen returns the number of connections that are still open.
func (u *upgradedConns) countOpen() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.prune()
	return len(u.conns)
}

// wait returns once all connections are closed or ctx is done. It returns the number that are still open.
func (u *upgradedConns) wait(ctx context.Context) int {
	poll := time.NewTicker(upgradedPollInterval)
	defer poll.Stop()
	for {
		n := u.countOpen()
		if n == 0 || ctx.Err() != nil {
			return n
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
		}
	}
}

func (u *upgradedConns) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for conn := range u.conns {
		_ = conn.Close() // An error only means that the handler has just closed it.
	}
}

// isConnClosed reports whether conn has been closed locally. It unwraps connections that have a NetConn method, such as
// *tls.Conn. A connection that does not expose its socket counts as closed, because its state cannot be determined.
func isConnClosed(conn net.Conn) bool {
	for {
		wrapper, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		conn = wrapper.NetConn()
	}
	c, ok := conn.(syscall.Conn)
	if !ok {
		return true
	}
	raw, err := c.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}
