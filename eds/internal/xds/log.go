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

// A verdict classifies a request by what it says about the previous response. The values appear in the log.
const (
	verdictSubscribe = "subscribe" // Neither an ACK nor a NACK.
	verdictACK       = "ack"
	verdictNACK      = "nack"
	verdictPoll      = "poll" // A REST poll, in which only the version shows what the client accepted.
)

// requestInfo holds the details of a discovery request that are logged and recorded.
type requestInfo struct {
	typeURL  string // Empty for assignments.
	node     string
	names    []string
	dropped  []string // For delta, the names that were unsubscribed.
	version  string
	verdict  string
	reason   string // The reason for a NACK.
	repeated bool   // True for a NACK that repeats an earlier one.
}

// recordRequest records a request in the ledger and logs it. New clients and NACKs are logged for operators, and
// everything else at debug level.
func (s *Server) recordRequest(c *ledger.Account, r requestInfo) {
	who, first := s.ledger.RecordRequest(c, r.node, r.verdict == verdictNACK && !r.repeated, time.Now())
	if first {
		s.logClient(slog.LevelInfo, "client connected", who, "services", sanitize.ShortList(r.names))
	}
	if r.verdict == verdictNACK && !r.repeated {
		s.logClient(slog.LevelWarn, "client rejected a response and keeps its previous configuration", who,
			append(r.typeAttrs(), "services", sanitize.ShortList(r.names), "version",
				r.version, "reason", sanitize.Shorten(r.reason, ledger.MaxDetail))...)
		return
	}
	if !s.logger.Enabled(context.Background(), slog.LevelDebug) {
		return
	}
	s.logger.Debug("discovery request",
		append(r.typeAttrs(), "node", who.Node, "transport", who.Transport, "peer", who.Peer,
			"says", r.verdict, "names", sanitize.ShortList(r.names), "dropped",
			sanitize.ShortList(r.dropped), "version", sanitize.Shorten(r.version, maxVersion))...)
}

// typeAttrs returns the log attribute for the resource type, or nil for assignments.
func (r requestInfo) typeAttrs() []any {
	if r.typeURL == "" {
		return nil
	}
	return []any{"type", r.typeURL}
}

// The rate limit for log lines about clients. It applies per address, because clients may reconnect with different node
// IDs.
const (
	clientLogRate  = 10 // Lines per second.
	clientLogBurst = 200
)

// logClient logs a rate-limited message about one client.
func (s *Server) logClient(level slog.Level, message string, who ledger.Identity, attrs ...any) {
	s.logLimited(s.clientLogLimit, fleet.PartyOf(who.Peer), level, message,
		append([]any{"node", who.Node, "transport", who.Transport, "peer", who.Peer}, attrs...)...)
}

// libraryLogger adapts l for go-control-plane. The library's info messages describe normal protocol activity, so they
// are logged at debug level.
func libraryLogger(l *slog.Logger) log.Logger {
	return log.LoggerFuncs{
		DebugFunc: func(f string, args ...any) { l.Debug(fmt.Sprintf(f, args...)) },
		InfoFunc:  func(f string, args ...any) { l.Debug(fmt.Sprintf(f, args...)) },
		WarnFunc:  func(f string, args ...any) { l.Warn(fmt.Sprintf(f, args...)) },
		ErrorFunc: func(f string, args ...any) { l.Error(fmt.Sprintf(f, args...)) },
	}
}

// refusalLogRate is the maximum number of refusals logged per second, across all clients.
const refusalLogRate = 10

// logRefusal logs a rate-limited warning about a request that could not be served.
func (s *Server) logRefusal(message string, attrs ...any) {
	s.logLimited(s.refusalLogLimit, netip.Addr{}, slog.LevelWarn, message, attrs...)
}

// logLimited logs a message unless the rate limit for party is exceeded. The next message that is logged says how many
// were suppressed.
func (s *Server) logLimited(limiter *ratelimit.Table, party netip.Addr, level slog.Level, message string, attrs ...any) {
	ok, suppressed := limiter.Allow(party, time.Now())
	if !ok {
		return
	}
	if suppressed > 0 {
		attrs = append(attrs, "left_out", suppressed)
	}
	s.logger.Log(context.Background(), level, message, attrs...)
}
