package xds

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/envoyproxy/go-control-plane/pkg/log"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/ratelimit"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// The kinds of requests in the log.
const (
	verdictSubscribe = "subscribe" // neither accepts nor rejects a response
	verdictACK       = "ack"
	verdictNACK      = "nack"
	verdictPoll      = "poll" // over REST, where only the version tells what was accepted
)

// request is what is logged of a discovery request.
type request struct {
	typeURL  string // of other resources than assignments
	node     string
	names    []string
	dropped  []string // delta: no longer asked for
	version  string
	verdict  string
	reason   string // of a NACK
	repeated bool   // a NACK that says nothing new
}

// heard notes a request of a client and logs it. Operators read of clients that connect, and
// of responses that they reject.
func (s *Server) heard(c *ledger.Account, r request) {
	who, first := s.ledger.RecordRequest(c, r.node, r.verdict == verdictNACK && !r.repeated, time.Now())
	if first {
		s.logClient(slog.LevelInfo, "client connected", who, "services", sanitize.Few(r.names))
	}
	if r.verdict == verdictNACK && !r.repeated {
		s.logClient(slog.LevelWarn, "client rejected a response: it keeps what it had before", who,
			append(r.kind(), "services", sanitize.Few(r.names), "version", r.version, "reason", sanitize.Shorten(r.reason, ledger.MaxDetail))...)
		return
	}
	if !s.logger.Enabled(context.Background(), slog.LevelDebug) {
		return
	}
	s.logger.Debug("discovery request", append(r.kind(), "node", who.Node, "transport", who.Transport, "peer", who.Peer,
		"says", r.verdict, "names", sanitize.Few(r.names), "dropped", sanitize.Few(r.dropped), "version", sanitize.Shorten(r.version, maxVersion))...)
}

// kind is the attribute of what is asked for, unless it is assignments.
func (r request) kind() []any {
	if r.typeURL == "" {
		return nil
	}
	return []any{"type", r.typeURL}
}

// The bounds of the lines about the clients of one address, which may reconnect under other
// names.
const (
	clientLines = 10 // a second
	clientBurst = 200
)

// logClient logs what concerns one client.
func (s *Server) logClient(level slog.Level, message string, who ledger.Identity, attrs ...any) {
	s.logWithin(s.talk, fleet.PartyOf(who.Peer), level, message,
		append([]any{"node", who.Node, "transport", who.Transport, "peer", who.Peer}, attrs...)...)
}

// libraryLogger logs go-control-plane's lines. Its info lines are about the normal course
// of the protocol, so they are logged at debug level.
func libraryLogger(l *slog.Logger) log.Logger {
	return log.LoggerFuncs{
		DebugFunc: func(f string, args ...any) { l.Debug(fmt.Sprintf(f, args...)) },
		InfoFunc:  func(f string, args ...any) { l.Debug(fmt.Sprintf(f, args...)) },
		WarnFunc:  func(f string, args ...any) { l.Warn(fmt.Sprintf(f, args...)) },
		ErrorFunc: func(f string, args ...any) { l.Error(fmt.Sprintf(f, args...)) },
	}
}

// refusalLines is how many refusals are logged, per second, of all clients together.
const refusalLines = 10

// logRefusal logs a refusal.
func (s *Server) logRefusal(message string, attrs ...any) {
	s.logWithin(s.refusals, netip.Addr{}, slog.LevelWarn, message, attrs...)
}

// logWithin logs a line about a party, within the bound on those. The next line says how many were left out.
func (s *Server) logWithin(bound *ratelimit.Table, party netip.Addr, level slog.Level, message string, attrs ...any) {
	ok, leftOut := bound.Allow(party, time.Now())
	if !ok {
		return
	}
	if leftOut > 0 {
		attrs = append(attrs, "left_out", leftOut)
	}
	s.logger.Log(context.Background(), level, message, attrs...)
}
