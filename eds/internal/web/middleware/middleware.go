// Package middleware protects the handlers on an EDS server's HTTP port. It authenticates and authorizes requests,
// blocks cross-site requests from browsers, limits what one client address can consume, compresses responses and
// recovers from panics. Rejected requests are counted and get a problem document. Package eds wraps the API in it, and
// also uses LimitConnections on its other ports.
//
// Against cross-site request forgery, the Origin and Sec-Fetch-Site headers are checked on every write. Over plain
// HTTP, where a browser may omit these headers, pages from a host listed in --http-host are treated as the console's
// own.
//
// Against DNS rebinding, only known Host names are served. Discovery, /healthz and /readyz are exempt, because Envoy
// sends its cluster name as the Host. As a result, a rebinding page can read /v1/registration unless authentication is
// on. Requests to register or join are exempt too.
//
// The default Content-Security-Policy forbids everything. The console and Swagger UI replace it with their own.
package middleware

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
	"github.com/rollcall-fleet/rollcall/internal/limit/ratelimit"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// Reasons for rejecting a request. The strings are metric label values.
const (
	RefusedRate        = "http_rate"
	RefusedHost        = "http_host"
	RefusedCrossOrigin = "http_cross_origin"
	RefusedIdentity    = "http_identity" // Credentials are missing or invalid.
	RefusedRole        = "http_role"     // The caller's role does not allow the request.
	RefusedBytes       = "request_bytes"
)

// Reasons for rejecting a connection.
const (
	RefusedHTTPConnections = "http_connections"
	RefusedXDSConnections  = "xds_connections"
	RefusedDNSConnections  = "dns_connections"
)

// Refusals lists the reasons for rejecting a request or a connection, for initializing the metric's labels.
var Refusals = []string{RefusedRate, RefusedHost, RefusedCrossOrigin, RefusedIdentity, RefusedRole, RefusedHTTPConnections, RefusedXDSConnections, RefusedDNSConnections}

// Default values for Options.
const (
	DefaultRate          = 1000
	DefaultDiscoveryRate = 20_000
	DefaultMaxBody       = 1 << 20
)

// Options configures the middleware's checks and limits.
type Options struct {
	Auth   *auth.Authenticator // Nil disables authentication.
	Listen netip.Addr          // The address on which the port listens.
	Hosts  []string            // Additional accepted Host names. "*" accepts any.

	// Requests per second per client address, except those covered by DiscoveryRate. Zero means no limit.
	Rate int
	// The same limit for discovery, registration and the Consul API, where clients send requests for each service.
	DiscoveryRate int
	MaxBody       int64 // In bytes. Zero leaves the limit to the handlers.

	// BodyBudget limits the total size of the request bodies that are being read. Nil means no limit. It requires
	// MaxBody.
	Room *fairsem.Budget

	Refused func(reason string) // Refused is called for each rejected request. It may be nil.
	Panics  panics.Catcher
	Logger  *slog.Logger
}

// handler is the middleware that New returns.
type guarded struct {
	Options
	pages            *regapi.Pages
	rates, discovery *ratelimit.Table
	denials          *ratelimit.Table // Limits the log lines about denied requests.
	turns            *fairsem.Budget
	long             *fairsem.Budget // Limits the memory held by large responses.
	next             http.Handler
}

// New wraps next in the checks and limits that o configures. It starts no goroutines.
func New(next http.Handler, o Options) http.Handler {
	if o.Refused == nil {
		o.Refused = func(string) {}
	}
	return caught(&guarded{
		Options: o, next: next, pages: regapi.NewPages(o.Listen, o.Hosts),
		// Allow bursts of two seconds' worth of requests.
		rates: ratelimit.New(o.Rate, 2*o.Rate), discovery: ratelimit.New(o.DiscoveryRate, 2*o.DiscoveryRate),
		denials: ratelimit.New(1, denialBurst), turns: newTurns(), long: fairsem.New(fairsem.Options{Total: longAnswers, Waiting: longClients}),
	}, o.Panics)
}

// ServeHTTP implements http.Handler.
func (g *guarded) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	setHeaders(w.Header())
	kind := kindOf(r)
	if isConsul(r) {
		takeToken(r.Header)
	}
	id, no := g.check(r, kind)
	if no != nil {
		g.refuse(w, r, no)
		return
	}
	done, no := g.admitBody(r)
	if no != nil {
		g.refuse(w, r, no)
		return
	}
	defer done()
	r, stop := g.recheck(r, kind, id)
	defer stop()
	if g.MaxBody > 0 {
		r.Body = http.MaxBytesReader(w, r.Body, g.MaxBody)
	}
	g.answer(w, r, kind)
}

func (g *guarded) refuse(w http.ResponseWriter, r *http.Request, no *refusal) {
	g.Refused(no.reason)
	g.Logger.Debug("request refused", "reason", no.reason, "remote", r.RemoteAddr, "method", r.Method, "path", r.URL.Path, "detail", no.detail)
	if no.reason == RefusedIdentity || no.reason == RefusedRole {
		g.warnOfDenial(r, no)
	}
	if isConsul(r) {
		no.answerPlainly(w)
		return
	}
	no.answer(w)
}

const (
	denialBurst = 5   // Log lines per client address, before the limit of one per second applies.
	loggedPath  = 200 // In bytes.
)

// logDenial logs a request that failed authentication or authorization. Either an operator has lost access, or someone
// is probing for it.
func (g *guarded) warnOfDenial(r *http.Request, no *refusal) {
	ok, leftOut := g.denials.Allow(fleet.PartyOf(r.RemoteAddr), time.Now())
	if !ok {
		return
	}
	id, _ := g.Auth.Identify(r) // The name is empty if authentication failed.
	attrs := []any{"actor", id.Name, "remote", r.RemoteAddr, "method", r.Method, "path", fmt.Sprintf("%.*s", loggedPath, r.URL.Path), "reason", no.detail}
	if leftOut > 0 {
		attrs = append(attrs, "left_out", leftOut)
	}
	g.Logger.Warn("access denied", attrs...)
}

// setSecurityHeaders sets restrictive defaults, so that a browser never treats a response as a page. The handlers of
// real pages override them.
func setHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'")
	h.Set("X-Frame-Options", "DENY")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
}

// check applies the rate, header, host, origin and authentication checks, and returns a rejection if one fails. After
// it succeeds, the request's actor header holds the authenticated name or, if authentication is off, the name that the
// caller claims.
func (g *guarded) check(r *http.Request, kind kind) (auth.Identity, *refusal) {
	limit := g.rates
	if kind == discovery || kind == catalog || kind == registering || kind == own {
		limit = g.discovery
	}
	if ok, _ := limit.Allow(fleet.PartyOf(r.RemoteAddr), time.Now()); !ok {
		return auth.Identity{}, &refusal{http.StatusTooManyRequests, RefusedRate, "too many requests from this address: ask again in a second"}
	}
	if fields(r.Header) > maxFields {
		return auth.Identity{}, &refusal{http.StatusRequestHeaderFieldsTooLarge, RefusedBytes, fmt.Sprintf("the request has more than %d header fields", maxFields)}
	}
	if !anyHost(r, kind) && !g.pages.Knows(r.Host) {
		return auth.Identity{}, &refusal{http.StatusMisdirectedRequest, RefusedHost, fmt.Sprintf("unknown host %q: use the server's address, or start it with --http-host %[1]s", regapi.HostOf(r.Host))}
	}
	if err := g.pages.Foreign(r); err != nil {
		return auth.Identity{}, &refusal{http.StatusForbidden, RefusedCrossOrigin, "pages of other sites may not change anything: " + err.Error()}
	}
	if g.Auth == nil {
		return auth.Identity{}, nil
	}
	r.Header.Del(fleet.ActorHeader) // Only an authenticated name may reach the handlers.
	return g.authorize(r, kind)
}

// maxHeaderFields limits the number of header fields in a request. A 6-byte field takes 90 bytes of memory, which a
// long-polling request holds for minutes.
const maxFields = 200

func fields(h http.Header) (n int) {
	for _, values := range h {
		n += len(values)
	}
	return n
}

// reauthInterval is how often the credentials of a long-running request are checked again.
const recheckEvery = 500 * time.Millisecond

// watchCredentials returns a copy of r whose context carries the caller's identity. The context is canceled if the
// caller loses permission while the request is running, for example because a token is revoked or a certificate
// expires. The caller must call stop when the request is done.
func (g *guarded) recheck(r *http.Request, kind kind, id auth.Identity) (_ *http.Request, stop func()) {
	if g.Auth == nil || kind == public || kind == joining {
		return r, func() {}
	}
	ctx, cancel := context.WithCancel(auth.WithIdentity(r.Context(), id))
	var mu sync.Mutex
	var timer *time.Timer
	stopped := false
	look := func() {
		_, no := g.identify(r, kind)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case stopped:
		case no == nil:
			timer.Reset(recheckEvery)
		default:
			g.Refused(no.reason)
			g.Logger.Info("request ended: its token or certificate is no longer allowed", "remote", r.RemoteAddr, "path", r.URL.Path, "reason", no.detail)
			cancel()
		}
	}
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(recheckEvery, look)
	bounded := r.WithContext(ctx) // Make a copy, because reauthorize reads r concurrently.
	bounded.Body = endingBody{r.Body, ctx}
	return bounded, func() {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
		timer.Stop()
		cancel()
	}
}

// cancelableBody is a request body whose reads fail once ctx is done, so that a handler cannot act on data that arrives
// after the caller has lost permission.
type endingBody struct {
	io.ReadCloser
	ctx context.Context
}

// Read implements io.Reader.
func (b endingBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.ctx.Err() != nil {
		return 0, errEnded
	}
	return n, err
}

var errEnded = errors.New("its author may no longer ask it, or has closed the connection")

// authorize checks the caller's permission, and records the authenticated name in the request's actor header.
func (g *guarded) authorize(r *http.Request, kind kind) (auth.Identity, *refusal) {
	id, no := g.identify(r, kind)
	if no == nil && kind != public && kind != joining {
		r.Header.Set(fleet.ActorHeader, id.Name)
	}
	return id, no
}

// identify authenticates the caller, and returns a rejection if the caller's role does not allow this kind of request.
func (g *guarded) identify(r *http.Request, kind kind) (auth.Identity, *refusal) {
	id, err := g.Auth.Identify(r)
	switch {
	case kind == public, kind == joining:
		return id, nil
	case err != nil:
		return id, &refusal{http.StatusUnauthorized, RefusedIdentity, err.Error()}
	case id.Name == "":
		return id, &refusal{http.StatusUnauthorized, RefusedIdentity, "authentication is required: send a token (Authorization: Bearer TOKEN) or a client certificate"}
	case (kind == reading || kind == catalog) && !id.Role.May(auth.Viewer):
		return id, &refusal{http.StatusForbidden, RefusedRole, fmt.Sprintf("%s has no role: want viewer or operator", id.Name)}
	case kind == discovery && id.Role == auth.Registrar:
		return id, &refusal{http.StatusForbidden, RefusedRole, id.Name + " may register endpoints, and read none"}
	case kind == own && id.Role == "":
		return id, &refusal{http.StatusForbidden, RefusedRole, fmt.Sprintf("%s has no role: want registrar, viewer or operator", id.Name)}
	case kind == registering && !id.Role.May(auth.Registrar):
		return id, &refusal{http.StatusForbidden, RefusedRole, fmt.Sprintf("%s may not register endpoints: want role registrar or operator", id.Name)}
	case kind == deciding && !id.Role.May(auth.Operator):
		return id, &refusal{http.StatusForbidden, RefusedRole, fmt.Sprintf("%s may not do that: want role operator", id.Name)}
	}
	return id, nil
}

// rejection is the response to a request that the middleware does not pass on.
type refusal struct {
	status int
	reason string
	detail string
}

// writeProblem sends the rejection as a problem document that must not be cached.
func (n *refusal) answer(w http.ResponseWriter) {
	h := w.Header()
	if n.status == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", `Bearer realm="rollcall"`)
	}
	h.Set("Cache-Control", "no-store")
	problem.Refuse(w, n.status, n.detail)
}

// requestKind classifies a request, which determines its rate limit and the role that it requires.
type kind int

const (
	public    kind = iota // Reveals nothing about the fleet: health checks and static pages.
	discovery             // An Envoy polls for endpoints over REST.
	catalog               // Reads from the Consul API.
	// Reads the state of the fleet. It requires the viewer role.
	reading
	// Changes the state of the fleet. It requires the operator role.
	deciding
	registering // Registers or deregisters an endpoint.
	own         // A Consul client reads back its own registrations.
	joining     // A machine joins or renews. The handler checks its invitation or certificate.
)

// allowsAnyHost reports whether a request is exempt from the Host check. Envoy sends its cluster name as the Host when
// it polls or checks health, and applications register under whatever name they know. The health paths reveal nothing
// of use to a malicious page. A request with an Origin header, which browsers add to every POST, is never exempt.
func anyHost(r *http.Request, kind kind) bool {
	return r.Header.Get("Origin") == "" && (kind == discovery || kind == registering || kind == joining || isHealth(r.URL.EscapedPath()))
}

func isHealth(path string) bool { return path == "/healthz" || path == "/readyz" }

// ComparePath is the prefix of the paths that only read, although they use POST. They need a body because the state to
// compare is too long for a URL.
const ComparePath = "/diff/"

// CertificatesPath is where an Envoy's machine reports certificate problems. The request does not affect traffic, so
// viewers may send it.
const CertificatesPath = "/clients/certificates"

// classify returns the kind of a request. It must see the path exactly as the router does: still escaped, and not
// cleaned.
func kindOf(r *http.Request) kind {
	switch path := r.URL.EscapedPath(); {
	case path == "/v2/discovery:endpoints", path == "/v3/discovery:endpoints", strings.HasPrefix(path, "/v1/registration/"):
		return discovery
	case regapi.IsConsul(path):
		return kindOfCatalog(r.Method, path)
	case strings.HasPrefix(path, regapi.RegisterPath):
		return registering
	case path == joinclient.JoinPath, path == joinclient.RenewPath:
		return joining
	case r.Method == http.MethodPost && strings.HasPrefix(path, ComparePath), path == CertificatesPath:
		return reading
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		return deciding
	case path == "/", path == "/api", path == "/openapi.yaml", isHealth(path), strings.HasPrefix(path, "/console/"), strings.HasPrefix(path, "/api/"):
		return public
	default:
		return reading
	}
}
