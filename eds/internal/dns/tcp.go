package dns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/net/netutil"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

const (
	maxConnections        = 1000
	maxQuerySize          = 4096
	tcpIdleTimeout        = 10 * time.Second // Limits waiting for the next query and writing its response.
	rateLimitPollInterval = 100 * time.Millisecond
)

// ServeTCP serves lis until ctx is done, and then closes it. Connections beyond maxConnections wait to be accepted.
func (s *Server) ServeTCP(ctx context.Context, lis net.Listener) {
	lis = tcpListener{Listener: netutil.LimitListener(lis, maxConnections), ctx: ctx, server: s}
	s.runUntilDone(ctx, lis, &dns.Server{
		Listener:       lis,
		MaxTCPQueries:  -1, // A connection may send any number of queries.
		DecorateReader: func(r dns.Reader) dns.Reader { return tcpReader{Reader: r, ctx: ctx, server: s} },
		Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
			defer s.Panics.Catch(panics.DNS, func(any) { _ = w.Close() })
			client := addrOf(w.RemoteAddr())
			s.tcpRetries.recordTCPQuery(client)
			if err := w.WriteMsg(s.answer(query, client, true)); err != nil {
				_ = w.Close()
			}
		}),
	})
}

// tcpListener accepts only connections from allowed networks, and closes them when ctx is done.
type tcpListener struct {
	net.Listener
	ctx    context.Context
	server *Server
}

// Accept returns the next allowed connection. It fails only when the listener is closed.
func (l tcpListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil, err
		case err != nil:
			l.server.backOffAfterError(l.ctx, err)
		case !l.server.isAllowed(addrOf(conn.RemoteAddr())):
			_ = conn.Close()
		default:
			return &tcpConn{Conn: conn, stopWatching: context.AfterFunc(l.ctx, func() { _ = conn.Close() })}, nil
		}
	}
}

// tcpConn is a connection that is closed when its listener's context is done.
type tcpConn struct {
	net.Conn
	stopWatching func() bool
}

// Close closes the connection and releases its reference from the context.
func (c *tcpConn) Close() error {
	c.stopWatching()
	return c.Conn.Close()
}

// tcpReader applies the limits that the library lacks: on the size of a query, on the rate of queries, and on the time
// that writing the response may take.
type tcpReader struct {
	dns.Reader
	ctx    context.Context
	server *Server
}

// ReadTCP returns the next query as soon as the client is within its rate limit. An error closes the connection.
func (r tcpReader) ReadTCP(conn net.Conn, _ time.Duration) ([]byte, error) {
	_ = conn.SetDeadline(time.Now().Add(tcpIdleTimeout))
	var size uint16
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxQuerySize {
		return nil, fmt.Errorf("the query has %d bytes, and the limit is %d", size, maxQuerySize)
	}
	msg := make([]byte, size)
	if _, err := io.ReadFull(conn, msg); err != nil {
		return nil, err
	}
	if !r.server.waitForRateLimit(r.ctx, fleet.Party(addrOf(conn.RemoteAddr()))) {
		return nil, r.ctx.Err()
	}
	return msg, nil
}

// waitForRateLimit blocks until client is within its rate limit. It returns false if ctx is done first. TCP has its own
// limit, so spoofed UDP queries cannot use it up.
func (s *Server) waitForRateLimit(ctx context.Context, client netip.Addr) bool {
	for alreadyCounted := false; ; alreadyCounted = true {
		if ok, _ := s.tcpLimits.Allow(client, time.Now()); ok {
			return true
		}
		if !alreadyCounted {
			s.Refused(RefusedRate)
		}
		if backoff.Sleep(ctx, rateLimitPollInterval) != nil {
			return false
		}
	}
}
