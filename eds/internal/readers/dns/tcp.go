package dns

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	maxConnections        = 1000
	maxQuerySize          = 4096
	tcpIdleTimeout        = 10 * time.Second // Limits waiting for the next query and writing its response.
	rateLimitPollInterval = 100 * time.Millisecond
)

// ServeTCP serves lis until ctx is done, and then closes it. Connections beyond maxConnections wait to be accepted.
func (s *Server) ServeTCP(ctx context.Context, lis net.Listener) {
	lis = netutil.LimitListener(lis, maxConnections)
	defer context.AfterFunc(ctx, func() { _ = lis.Close() })()
	var clients sync.WaitGroup
	defer clients.Wait()
	for {
		conn, err := lis.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			s.backOffAfterError(ctx, err)
			continue
		}
		clients.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			if from, err := netip.ParseAddrPort(conn.RemoteAddr().String()); err == nil &&
				s.isAllowed(from.Addr().Unmap()) {
				s.serveConn(ctx, conn, from.Addr().Unmap())
			}
		})
	}
}

// serveConn answers the queries on a connection in order, until it closes.
func (s *Server) serveConn(ctx context.Context, conn net.Conn, client netip.Addr) {
	in := make([]byte, maxQuerySize)
	for {
		_ = conn.SetDeadline(time.Now().Add(tcpIdleTimeout))
		// Over TCP, each message is preceded by its length in two bytes.
		if _, err := io.ReadFull(conn, in[:2]); err != nil {
			return
		}
		size := int(binary.BigEndian.Uint16(in))
		if size > maxQuerySize {
			return
		}
		if _, err := io.ReadFull(conn, in[:size]); err != nil {
			return
		}
		if !s.waitForRateLimit(ctx, fleet.Party(client)) {
			return
		}
		s.tcpRetries.recordTCPQuery(client)
		// Allocate per query, so that an idle connection does not retain up to 64 KiB.
		answer := s.answer(nil, in[:size], client, true)
		if answer == nil {
			return
		}
		out := make([]byte, 0, 2+len(answer))
		out = binary.BigEndian.AppendUint16(out, uint16(len(answer))) // #nosec G115 -- at most maxTCPSize
		if _, err := conn.Write(append(out, answer...)); err != nil {
			return
		}
	}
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
		select {
		case <-ctx.Done():
			return false
		case <-time.After(rateLimitPollInterval):
		}
	}
}

// backOffAfterError logs a socket error and waits for a second, so that a persistent error does not cause a busy loop.
func (s *Server) backOffAfterError(ctx context.Context, err error) {
	s.throttledLog.Warn("receiving DNS queries failed; trying again in a second", "err", err)
	select {
	case <-ctx.Done():
	case <-time.After(time.Second):
	}
}
