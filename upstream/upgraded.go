package upstream

import (
	"context"
	"net"
	"sync"
	"syscall"
	"time"
)

const (
	// upgradedPollInterval is how often wait checks for closed connections.
	upgradedLook = 20 * time.Millisecond

	// minPruneThreshold is the smallest number of tracked connections above which add prunes the closed ones.
	upgradedMin = 64
)

// upgradedConns tracks connections that handlers have hijacked, for example for WebSockets. http.Server no longer
// tracks those and does not report when they close, so they are polled.
type upgraded struct {
	mu    sync.Mutex
	conns map[net.Conn]struct{}
	most  int // Closed connections are pruned when the map grows beyond this size.
}

func newUpgraded() *upgraded {
	return &upgraded{conns: make(map[net.Conn]struct{}), most: upgradedMin}
}

func (u *upgraded) add(conn net.Conn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.conns[conn] = struct{}{}
	if len(u.conns) > u.most {
		u.drop()
		u.most = max(upgradedMin, 2*len(u.conns))
	}
}

// prune forgets closed connections. The caller must hold mu.
func (u *upgraded) drop() {
	for conn := range u.conns {
		if ended(conn) {
			delete(u.conns, conn)
		}
	}
}

// countOpen returns the number of connections that are still open.
func (u *upgraded) open() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.drop()
	return len(u.conns)
}

// wait returns once all connections are closed or ctx is done. It returns the number that are still open.
func (u *upgraded) wait(ctx context.Context) int {
	look := time.NewTicker(upgradedLook)
	defer look.Stop()
	for {
		n := u.open()
		if n == 0 || ctx.Err() != nil {
			return n
		}
		select {
		case <-look.C:
		case <-ctx.Done():
		}
	}
}

func (u *upgraded) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for conn := range u.conns {
		_ = conn.Close() // An error only means that the handler has just closed it.
	}
}

// isConnClosed reports whether conn has been closed locally. It unwraps connections that have a NetConn method, such as
// *tls.Conn. A connection that does not expose its socket counts as closed, because its state cannot be determined.
func ended(conn net.Conn) bool {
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
