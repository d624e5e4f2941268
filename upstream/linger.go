package upstream

import (
	"context"
	"net"
	"net/http"
	"sync"

	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// connTracker tracks an HTTP server's open connections. It excludes connections whose latest request was a health
// check, because EDS servers keep those open.
type connTracker struct {
	upgraded *upgradedConns

	mu   sync.Mutex
	open map[net.Conn]bool

	// Signalled whenever a connection stops being tracked.
	closed latest.Signal
}

// connKey is the context key for a function that records whether a connection's latest request is a health check.
type connKey struct{}

// trackConns installs hooks on srv that track its connections. Existing hooks are still called.
func trackConns(srv *http.Server) *connTracker {
	c := &connTracker{upgraded: newUpgradedConns(), open: make(map[net.Conn]bool), closed: latest.NewSignal()}
	connState, connContext := srv.ConnState, srv.ConnContext
	srv.ConnState = func(conn net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			c.setTracked(conn, true)
		case http.StateHijacked:
			c.upgraded.add(conn)
			c.setTracked(conn, false)
		case http.StateClosed:
			c.setTracked(conn, false)
		default:
		}
		if connState != nil {
			connState(conn, state)
		}
	}
	srv.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		ctx = context.WithValue(ctx, connKey{}, func(isHealthCheck bool) { c.setTracked(conn, !isHealthCheck) })
		if connContext != nil {
			ctx = connContext(ctx, conn)
		}
		return ctx
	}
	return c
}

func (c *connTracker) setTracked(conn net.Conn, tracked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if tracked {
		c.open[conn] = true
		return
	}
	delete(c.open, conn)
	c.closed.Set()
}

// recordRequestKind records whether the latest request on a connection is a health check.
func recordRequestKind(req *http.Request, isHealthCheck bool) {
	if record, ok := req.Context().Value(connKey{}).(func(bool)); ok {
		record(isHealthCheck)
	}
}

func (c *connTracker) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.open)
}

// shutdown is like srv.Shutdown, but returns as soon as the last connection closes. srv.Shutdown only polls, at
// intervals of up to 500 ms.
func (c *connTracker) shutdown(ctx context.Context, srv *http.Server) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- srv.Shutdown(ctx) }()
	for {
		select {
		case err := <-done:
			return err
		case <-c.closed:
		}
		if c.count() == 0 {
			cancel()
			<-done
			return srv.Close() // The remaining connections carry only health checks.
		}
	}
}

// wait returns once no connection is open, or after draintime.CloseTimeout.
func (c *connTracker) wait(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, draintime.CloseTimeout)
	defer cancel()
	for c.count() > 0 {
		select {
		case <-c.closed:
		case <-ctx.Done():
			return
		}
	}
}
