package eds

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/api"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/certreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/consul"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/dns"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// accessControl holds the TLS configuration, authentication and xDS policy that were loaded from the files in Access.
type entrance struct {
	httpTLS, xdsTLS *tls.Config // Nil if the port does not use TLS.
	files           Access
	gate            *joinserver.Gate   // Verifies the certificates of joined machines. Nil if machines cannot join.
	edges           *certreports.Table // What Envoys report about the certificates on their own listeners.
	auth            *auth.Authenticator
	policy          func() xds.Policy // Nil if every client may read every service.
	refused         metric.Counts
}

// Mistake is an error in the contents of a file that Options refers to.
type Mistake struct{ error }

// Unwrap returns the cause.
func (m Mistake) Unwrap() error { return m.error }

// load reads the files and registers them with files for reloading. Its error is a Mistake that lists every unusable
// file. If verifier is not nil, the ports use certificates from the fleet's own CA, and joined machines get their
// roles.
func (a Access) open(files *reload.Follower, gate *joinserver.Gate) (e entrance, err error) {
	e.files, e.gate, e.edges = a, gate, new(certreports.Table)
	e.refused = metric.NewCounts("rollcall_refused_total", "Requests, streams and subscriptions that were refused, by reason.", "reason",
		slices.Concat(api.Refusals, xds.Refusals, dns.Refusals, middleware.Refusals, []string{refusedTLS, consul.RefusedBlocking})...)
	var noHTTP, noXDS, noPolicy, noAuth error
	var machine func(id string) (auth.Identity, bool)
	if gate != nil {
		e.httpTLS, e.xdsTLS, machine = gate.TLS(tls.VerifyClientCertIfGiven, "h2", "http/1.1"), gate.TLS(tls.RequireAndVerifyClientCert, "h2"), joinserver.Identify
	}
	if a.HTTP.Given() {
		// The client certificate is optional, because readiness probes and browsers have none.
		e.httpTLS, noHTTP = certs.Server(a.HTTP, tls.VerifyClientCertIfGiven, files, "h2", "http/1.1")
	}
	if a.XDS.Given() {
		e.xdsTLS, noXDS = certs.Server(a.XDS, tls.RequireAndVerifyClientCert, files, "h2")
	}
	if a.Policy != "" {
		var policy func() *auth.Policy
		policy, noPolicy = auth.FollowPolicy(a.Policy, files)
		e.policy = func() xds.Policy { return policy() }
	}
	e.auth, noAuth = auth.New(auth.Options{
		TokenFile: a.Tokens, ClientCA: a.HTTP.PeerCA != "" || gate != nil, Machine: machine, Viewers: a.Viewers, Operators: a.Operators, Registrars: a.Registrars, Files: files,
	})
	if err := errors.Join(noHTTP, noXDS, noPolicy, noAuth); err != nil {
		return e, Mistake{err}
	}
	return e, nil
}

// certificates returns the server certificates that were loaded from files.
func (e entrance) shown() (list []status.Certificate) {
	for _, port := range []struct {
		flag, file string
		tls        *tls.Config
	}{{"--xds-cert", e.files.XDS.Cert, e.xdsTLS}, {"--http-cert", e.files.HTTP.Cert, e.httpTLS}} {
		if port.tls != nil && port.file != "" {
			from, until := certs.Life(port.tls)
			list = append(list, status.Certificate{Flag: port.flag, File: port.file, From: from, Until: until})
		}
	}
	return list
}

// caSuccession returns the expiry and planned replacement of the fleet's own CA, if it has one.
func (e entrance) succession(now time.Time) (s status.Succession) {
	if e.gate != nil {
		s.Ends, s.Next = e.gate.Authority.Succession(now)
	}
	return s
}

func (e entrance) count(reason string) { e.refused.Add(reason) }

// limitListener limits the connections that one IP address may have to a port.
func (e entrance) limit(lis net.Listener, a Access, reason string) net.Listener {
	lis = middleware.LimitConnections(lis, a.Connections, func() { e.count(reason) })
	if e.gate != nil {
		lis = e.gate.Listener(lis)
	}
	return lis
}

// withMiddleware puts authentication, rate limits and size limits in front of next. Request bodies are charged to
// bodyBudget.
func (e entrance) guard(next http.Handler, a Access, listen netip.Addr, room *fairsem.Budget, catcher panics.Catcher) http.Handler {
	return middleware.New(next, middleware.Options{
		Auth: e.auth, Listen: listen, Hosts: a.Hosts, Rate: a.Rate, DiscoveryRate: a.DiscoveryRate,
		MaxBody: middleware.DefaultMaxBody, Room: room, Refused: e.count, Logger: catcher.Logger, Panics: catcher,
	})
}
