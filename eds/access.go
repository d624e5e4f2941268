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
	"github.com/rollcall-fleet/rollcall/eds/internal/consul"
	"github.com/rollcall-fleet/rollcall/eds/internal/dns"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/certreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/httplog"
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
type accessControl struct {
	httpTLS, xdsTLS *tls.Config // Nil if the port does not use TLS.
	files           Access
	verifier        *joinserver.CertVerifier // Verifies the certificates of joined machines. Nil if machines cannot join.
	edgeCerts       *certreports.Table       // What Envoys report about the certificates on their own listeners.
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
func (a Access) load(files *reload.Watcher, verifier *joinserver.CertVerifier) (ac accessControl, err error) {
	ac.files, ac.verifier, ac.edgeCerts = a, verifier, new(certreports.Table)
	ac.refused = metric.NewCounts("rollcall_refused_total",
		"Requests, streams and subscriptions that a limit or an access check rejected, by reason.", "reason",
		slices.Concat(api.LimitReasons, xds.Refusals, dns.Refusals,
			middleware.Refusals, []string{httplog.RefusedTLS, consul.RefusedBlocking})...)
	var httpErr, xdsErr, policyErr, authErr error
	var identifyMachine func(id string) (auth.Identity, bool)
	if verifier != nil {
		// The HTTP port also serves clients without a certificate, such as machines that are about to join.
		ac.httpTLS, ac.xdsTLS, identifyMachine = verifier.TLS(tls.VerifyClientCertIfGiven, "h2",
			"http/1.1"), verifier.TLS(tls.RequireAndVerifyClientCert, "h2"), joinserver.Identify
	}
	if a.HTTP.Given() {
		// The client certificate is optional, because readiness probes and browsers have none.
		ac.httpTLS, httpErr = certs.Server(a.HTTP, tls.VerifyClientCertIfGiven, files, "h2", "http/1.1")
	}
	if a.XDS.Given() {
		ac.xdsTLS, xdsErr = certs.Server(a.XDS, tls.RequireAndVerifyClientCert, files, "h2")
	}
	if a.Policy != "" {
		var policy func() *auth.Policy
		policy, policyErr = auth.WatchPolicy(a.Policy, files)
		ac.policy = func() xds.Policy { return policy() }
	}
	ac.auth, authErr = auth.New(auth.Options{
		TokenFile:       a.Tokens,
		ClientCA:        a.HTTP.PeerCA != "" || verifier != nil,
		IdentifyMachine: identifyMachine,
		Viewers:         a.Viewers,
		Operators:       a.Operators,
		Registrars:      a.Registrars,
		Files:           files,
	})
	if err := errors.Join(httpErr, xdsErr, policyErr, authErr); err != nil {
		return ac, Mistake{err}
	}
	return ac, nil
}

// certificates returns the server certificates that were loaded from files.
func (ac accessControl) certificates() (list []status.Certificate) {
	for _, port := range []struct {
		flag, file string
		tls        *tls.Config
	}{{"--xds-cert", ac.files.XDS.Cert, ac.xdsTLS}, {"--http-cert", ac.files.HTTP.Cert, ac.httpTLS}} {
		if port.tls != nil && port.file != "" {
			from, until := certs.Validity(port.tls)
			list = append(list, status.Certificate{
				Flag:      port.flag,
				File:      port.file,
				NotBefore: from,
				NotAfter:  until,
			})
		}
	}
	return list
}

// caSuccession returns when the fleet's own CA expires and when its successor starts signing. The result is zero if the
// fleet has no CA of its own.
func (ac accessControl) caSuccession(now time.Time) (s status.CARotation) {
	if ac.verifier != nil {
		s.Expires, s.NextSignsFrom = ac.verifier.Authority.Succession(now)
	}
	return s
}

func (ac accessControl) countRefusal(reason string) { ac.refused.Add(reason) }

// limitListener limits the connections that one IP address may have to a port. Rejected connections are counted under
// the given reason.
func (ac accessControl) limitListener(lis net.Listener, a Access, reason string) net.Listener {
	lis = middleware.LimitConnections(lis, a.Connections, func() { ac.countRefusal(reason) })
	if ac.verifier != nil {
		lis = ac.verifier.Listener(lis)
	}
	return lis
}

// withMiddleware puts authentication, rate limits and size limits in front of next. Request bodies are charged to
// bodyBudget.
func (ac accessControl) withMiddleware(
	next http.Handler,
	a Access,
	listen netip.Addr,
	bodyBudget *fairsem.Semaphore,
	catcher panics.Catcher,
) http.Handler {
	return middleware.New(next, middleware.Options{
		Auth:          ac.auth,
		Listen:        listen,
		Hosts:         a.Hosts,
		Rate:          a.Rate,
		DiscoveryRate: a.DiscoveryRate,
		MaxBody:       middleware.DefaultMaxBody,
		BodyBudget:    bodyBudget,
		Refused:       ac.countRefusal,
		Logger:        catcher.Logger,
		Panics:        catcher,
	})
}
