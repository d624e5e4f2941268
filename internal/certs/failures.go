package certs

import (
	"log/slog"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/ratelimit"
)

// failureLogInterval limits how often a failure is logged for one address and cause, because a client that cannot
// connect retries forever. Causes are limited separately, because several clients may share an address.
const failureLogInterval = time.Minute

// Failures logs and counts the connections to one port that fail before their first request. Each log line includes a
// hint about what to check. It is safe for concurrent use.
type Failures struct {
	port      string
	logger    *slog.Logger
	onFailure func()
	logLimits map[string]*ratelimit.Table // Log rate limits, keyed by hint.
}

// NewFailures returns a Failures that uses port as the port's name in the log. It calls onFailure for each failed
// handshake.
func NewFailures(port string, logger *slog.Logger, onFailure func()) *Failures {
	f := &Failures{
		port:      port,
		logger:    logger,
		onFailure: onFailure,
		logLimits: map[string]*ratelimit.Table{defaultHint: ratelimit.Every(failureLogInterval)},
	}
	for _, a := range handshakeHints {
		f.logLimits[a.check] = ratelimit.Every(failureLogInterval)
	}
	return f
}

// Add records that the handshake with the client at address (ip:port) failed with err.
func (f *Failures) Add(address, err string) {
	if isEmptyConnection(err) {
		f.logger.Debug("connection ended without a handshake", "port", f.port, "peer", address, "err", err)
		return
	}
	f.onFailure()
	hint := hintFor(err)
	ok, suppressed := f.logLimits[hint].Allow(fleet.PartyOf(address), time.Now())
	if !ok {
		return
	}
	attrs := []any{"port", f.port, "peer", address, "err", err, "check", hint}
	if suppressed > 0 {
		attrs = append(attrs, "left_out", suppressed)
	}
	f.logger.Warn("client cannot connect: the handshake failed", attrs...)
}

// isEmptyConnection reports whether the client closed the connection or timed out without a handshake, as load
// balancers do when they check a port.
func isEmptyConnection(err string) bool {
	for _, suffix := range []string{
		"EOF", "connection reset by peer", "i/o timeout", "use of closed network connection",
	} {
		if strings.HasSuffix(err, suffix) {
			return true
		}
	}
	return false
}

// handshakeHints maps fragments of error messages to hints that say what to check. It matches on text because
// crypto/tls and net/http have no distinct types for these errors. A test triggers each of them with a real handshake.
var handshakeHints = []struct{ err, check string }{
	{
		"first record does not look like a TLS handshake",
		"the client does not use TLS, and this port does: add a TLS transport socket to its cluster",
	},
	{"HTTP request to an HTTPS server", "the client does not use TLS, and this port does: use an https URL"},
	{
		"client didn't provide a certificate",
		"the client sent no certificate: give it one, signed by the CA for clients of this port",
	},
	{"remote error: tls", "the client does not accept the certificate of this server: " +
		"check its expiry date, its CA, and the name that the client expects"},
	{
		"certificate has expired",
		"the certificate of the client has expired, or is not valid yet: renew it, and check both clocks",
	},
	{
		"signed by unknown authority",
		"the certificate of the client is signed by another CA than the one for clients of this port",
	},
	{"incompatible key usage", "the certificate of the client is not valid for client authentication"},
	{
		"machine was revoked", "an operator has revoked the machine (rollcall machines): stop what runs there, " +
			"or make it leave and join again",
	},
	{"missing selected ALPN", "the client does not speak HTTP/2: check whether it is meant for another port"},
	{"unsupported versions", "the client's version of TLS is too old: 1.2 or later is needed"},
	{
		"TLS at a port without", "the client uses TLS, and this port does not: give the port a certificate, " +
			"or remove the transport socket from the client's cluster",
	},
	{"HTTP/1 at", "the client does not speak HTTP/2: check whether it is meant for the HTTP port"},
}

const defaultHint = "whether the client is meant for this port, and the TLS settings of both"

func hintFor(err string) string {
	for _, a := range handshakeHints {
		if strings.Contains(err, a.err) {
			return a.check
		}
	}
	return defaultHint
}
