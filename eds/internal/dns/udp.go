package dns

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

const (
	// maxUDPQueries limits the UDP queries that are answered concurrently. Further queries wait in the socket's buffer.
	maxUDPQueries = 128
	// readBufferSize is the size to request for that buffer, in bytes. Linux's default holds fewer than 200 queries,
	// and a resolver waits for seconds before it repeats a dropped one.
	readBufferSize = 1 << 20
)

// ServeUDP serves conn until ctx is done, and then closes it.
func (s *Server) ServeUDP(ctx context.Context, conn *net.UDPConn) {
	_ = conn.SetReadBuffer(readBufferSize) // The server also works with a smaller buffer.

	// The library starts a goroutine for each datagram. The reader takes a slot for it, and exactly one of the three
	// functions below gives the slot back.
	slots := make(chan struct{}, maxUDPQueries)
	release := func() { <-slots }
	s.runUntilDone(ctx, conn, &dns.Server{
		PacketConn: conn,
		UDPSize:    maxUDPSize,
		DecorateReader: func(r dns.Reader) dns.Reader {
			return udpReader{Reader: r, ctx: ctx, server: s, slots: slots}
		},
		MsgInvalidFunc: func([]byte, error) { release() },
		MsgAcceptFunc: func(h dns.Header) dns.MsgAcceptAction {
			action := dns.DefaultMsgAcceptFunc(h)
			if action != dns.MsgAccept {
				release()
			}
			return action
		},
		Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
			defer release()
			defer s.Panics.Catch(panics.DNS, nil)
			// If the response cannot be sent, the resolver repeats its query.
			_ = w.WriteMsg(s.answerUDP(query, addrOf(w.RemoteAddr()), time.Now()))
		}),
	})
}

// udpReader drops datagrams from networks that are not allowed, before the library can respond to them in any way.
type udpReader struct {
	dns.Reader
	ctx    context.Context
	server *Server
	slots  chan<- struct{}
}

// ReadUDP returns the next allowed datagram as soon as a slot is free. It fails only when conn is closed.
func (r udpReader) ReadUDP(conn *net.UDPConn, timeout time.Duration) ([]byte, *dns.SessionUDP, error) {
	for {
		msg, session, err := r.Reader.ReadUDP(conn, timeout)
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil, nil, err
		case errors.Is(err, os.ErrDeadlineExceeded): // The socket is idle.
		case err != nil:
			r.server.backOffAfterError(r.ctx, err)
		case r.server.isAllowed(addrOf(session.RemoteAddr())):
			r.slots <- struct{}{}
			return msg, session, nil
		}
	}
}

// answerUDP returns the response for a UDP client. A network that exceeds its rate limit may be the victim of an
// amplification attack with spoofed source addresses. It gets truncated responses without records, which make a real
// resolver retry over TCP.
func (s *Server) answerUDP(query *dns.Msg, client netip.Addr, now time.Time) *dns.Msg {
	if ok, _ := s.udpLimits.Allow(rateLimitKey(client), now); !ok {
		s.Refused(RefusedRate)
		return truncatedAnswer(query)
	}
	response := s.answer(query, client, false)
	// A client that never retries over TCP gets the partial answer as if it were complete.
	if response.Truncated && !s.tcpRetries.recordTruncation(client, now) {
		response.Truncated = false
	}
	return response
}

// rateLimitKey returns the network that shares a rate limit: a /24 for IPv4 and a /56 for IPv6.
func rateLimitKey(client netip.Addr) netip.Addr {
	bits := 24
	if client.Is6() {
		bits = 56
	}
	p, _ := client.Prefix(bits) // The address is valid, so this cannot fail.
	return p.Addr()
}
