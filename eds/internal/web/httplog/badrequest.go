// Package httplog logs the failures on an HTTP port that the API's handlers cannot report: failed TLS handshakes,
// malformed requests, and gRPC clients that use the wrong port.
package httplog

import (
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
)

// badRequestLogger logs HTTP connections that ended without a valid request. net/http answers these with a 400 before
// any handler runs, and logs nothing. A polling Envoy would then get no endpoints, and the log would not say why.
type badRequestLogger struct {
	logger   *slog.Logger
	warnings *logthrottle.Lines

	mu        sync.Mutex
	unhandled map[net.Conn]struct{} // Connections that have sent data, but whose request has not reached a handler.
}

// badRequestLogInterval limits how often the warning is logged, because any client can send such requests.
const badRequestLogInterval = time.Minute

// WarnAboutBadRequests makes srv log malformed requests and attempts to use gRPC. It wraps srv.Handler, and replaces
// srv.ConnState and srv.ConnContext. The latter becomes sender.WithConn.
func WarnAboutBadRequests(srv *http.Server, logger *slog.Logger) {
	(&badRequestLogger{logger: logger}).attach(srv)
}

// attach hooks the logger into the connections and requests of srv.
func (b *badRequestLogger) attach(srv *http.Server) {
	next := srv.Handler
	b.unhandled = make(map[net.Conn]struct{})
	b.warnings = logthrottle.NewLines(badRequestLogInterval)
	srv.ConnState = b.onConnState
	srv.ConnContext = sender.WithConn
	srv.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c := sender.Conn(r); c != nil {
			b.markHandled(c)
		}
		if isGRPCAttempt(r) && b.warnings.Allow("grpc", time.Now()) {
			b.logger.Warn("a client seems to speak gRPC to an HTTP port", "remote", r.RemoteAddr,
				"hint", "point an Envoy that uses gRPC at the xDS port, which is 18000 by default")
		}
		next.ServeHTTP(w, r)
	})
}

// isGRPCAttempt reports whether r is a gRPC call. Without TLS, only the HTTP/2 preface arrives, as the method PRI.
func isGRPCAttempt(r *http.Request) bool {
	return r.Method == "PRI" || strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc")
}

// markHandled records that a handler received a request on c.
func (b *badRequestLogger) markHandled(c net.Conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.unhandled, c)
}

// onConnState is the http.Server's ConnState hook. A connection becomes active with the first bytes of a request,
// whether it is valid or not.
func (b *badRequestLogger) onConnState(c net.Conn, s http.ConnState) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s == http.StateActive {
		b.unhandled[c] = struct{}{}
		return
	}
	_, bad := b.unhandled[c]
	delete(b.unhandled, c)
	if bad && s == http.StateClosed && b.warnings.Allow("bad request", time.Now()) {
		b.logger.Warn("HTTP request could not be read: answered with 400, or the client went away",
			"remote", c.RemoteAddr().String(),
			"hint", `Envoy sends the name of its cluster for the EDS servers as Host: give that cluster a host name, not one such as "outbound|8080||web"`)
	}
}
