// Package middleware stands before every handler of an EDS server's HTTP port: it
// decides who is let in, keeps other sites' pages out of the browser of a client
// that is, and bounds what one address may ask. What it refuses is answered with a
// problem document and counted. It compresses answers. It also bounds the connections of one address at any
// port.
//
// Origin and Sec-Fetch-Site keep pages of other sites from changing anything. Where a browser sends neither, over plain HTTP,
// pages of a host in --http-host count as the console's own. Only known names are answered, against DNS rebinding. Discovery,
// /healthz and /readyz are the exception, since Envoy sends its cluster's name as Host: without a lock such a page can read
// /v1/registration. The Content-Security-Policy lets pages speak to this server alone; it allows styles in line, which Swagger
// UI wants.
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

// Reasons for refusing a request: label values of a metric.
const (
	RefusedRate        = "http_rate"
	RefusedHost        = "http_host"
	RefusedCrossOrigin = "http_cross_origin"
	RefusedIdentity    = "http_identity" // none, or a wrong one
	RefusedRole        = "http_role"     // may not do that
	RefusedBytes       = "request_bytes"
)

// What a connection is refused for.
const (
	RefusedHTTPConnections = "http_connections"
	RefusedXDSConnections  = "xds_connections"
	RefusedDNSConnections  = "dns_connections"
)

// Refusals are all reasons for refusing a request or a connection.
var Refusals = []string{RefusedRate, RefusedHost, RefusedCrossOrigin, RefusedIdentity, RefusedRole, RefusedHTTPConnections, RefusedXDSConnections, RefusedDNSConnections}

// The default Options.
const (
	DefaultRate          = 1000
	DefaultDiscoveryRate = 20_000
	DefaultMaxBody       = 1 << 20
)

// Options say what is refused.
type Options struct {
	Auth   *auth.Authenticator // nil lets every client in
	Listen netip.Addr          // of the port
	Hosts  []string            // further names at which it is asked; "*" for any

	Rate          int   // requests a second of one address, but for discovery; 0: no limit
	DiscoveryRate int   // the same for discovery and Consul's API, where clients poll for each service
	MaxBody       int64 // bytes; 0: no limit beyond the handlers' own

	// Room is what the bodies being read may take together; nil: no limit. It needs MaxBody.
	Room *fairsem.Budget

	Refused func(reason string) // called for each refusal; may be nil
	Panics  panics.Catcher
	Logger  *slog.Logger
}

// guarded is the handler that New returns.
type guarded struct {
	Options
	pages            *regapi.Pages
	rates, discovery *ratelimit.Table
	denials          *ratelimit.Table // lines of the log about them
	turns            *fairsem.Budget
	long             *fairsem.Budget // of answers
	next             http.Handler
}

// New returns next behind what o refuses. It starts no goroutine.
func New(next http.Handler, o Options) http.Handler {
	if o.Refused == nil {
		o.Refused = func(string) {}
	}
	return caught(&guarded{
		Options: o, next: next, pages: regapi.NewPages(o.Listen, o.Hosts),
		rates: ratelimit.New(o.Rate, 2*o.Rate), discovery: ratelimit.New(o.DiscoveryRate, 2*o.DiscoveryRate), // twice a second's worth at a time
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
	denialBurst = 5   // lines about one address at a time; then one a second
	loggedPath  = 200 // bytes
)

// warnOfDenial logs who was denied what: an operator may have lost access, or a stranger may be
// looking for it.
func (g *guarded) warnOfDenial(r *http.Request, no *refusal) {
	ok, leftOut := g.denials.Allow(fleet.PartyOf(r.RemoteAddr), time.Now())
	if !ok {
		return
	}
	id, _ := g.Auth.Identify(r) // without a name where it has not proven one
	attrs := []any{"actor", id.Name, "remote", r.RemoteAddr, "method", r.Method, "path", fmt.Sprintf("%.*s", loggedPath, r.URL.Path), "reason", no.detail}
	if leftOut > 0 {
		attrs = append(attrs, "left_out", leftOut)
	}
	g.Logger.Warn("access denied", attrs...)
}

// setHeaders sets what every answer has unless its handler knows better: nothing
// that is not a page of ours may act as one.
func setHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'")
	h.Set("X-Frame-Options", "DENY")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
}

// check returns why a request is refused, nil when it is not; it then carries its
// author's name, or the claimed one where no proof is required.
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
	r.Header.Del(fleet.ActorHeader) // only a name that was proven reaches the handlers
	return g.authorize(r, kind)
}

// maxFields bounds the header of a request. A field of 6 bytes takes 90 of memory, which those who wait for
// an answer keep for minutes.
const maxFields = 200

func fields(h http.Header) (n int) {
	for _, values := range h {
		n += len(values)
	}
	return n
}

// recheckEvery is how often one who waits for an answer, or listens, is looked at again.
const recheckEvery = 500 * time.Millisecond

// recheck returns r with a context that names id, who asks, and ends when that one may not ask it
// any more: a token was revoked, or a certificate has expired.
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
	bounded := r.WithContext(ctx) // look reads r
	bounded.Body = endingBody{r.Body, ctx}
	return bounded, func() {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
		timer.Stop()
		cancel()
	}
}

// endingBody is the body of a request that ends with ctx: what comes of it after that is
// not read, or it would be acted upon.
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

func (g *guarded) authorize(r *http.Request, kind kind) (auth.Identity, *refusal) {
	id, no := g.identify(r, kind)
	if no == nil && kind != public && kind != joining {
		r.Header.Set(fleet.ActorHeader, id.Name)
	}
	return id, no
}

// identify returns who asks, or why that one may not.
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

// refusal is a request's answer when it does not get through.
type refusal struct {
	status int
	reason string
	detail string
}

// answer writes the refusal. It is not to be kept by caches.
func (n *refusal) answer(w http.ResponseWriter) {
	h := w.Header()
	if n.status == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", `Bearer realm="rollcall"`)
	}
	h.Set("Cache-Control", "no-store")
	problem.Refuse(w, n.status, n.detail)
}

// kind is what a request is about.
type kind int

const (
	public    kind = iota // says nothing of the fleet: probes of this process, the console's page
	discovery             // an Envoy's
	catalog               // a reader's of Consul's API
	reading
	deciding
	registering // an endpoint
	own         // reading what one has registered, as Consul's clients do
	joining     // the fleet, by an invitation, or by the certificate of a machine: its handler looks at these
)

// anyHost reports whether a request may come under any Host. Envoy sends its cluster's
// name in polls and in health checks, and no Origin, as browsers do in a POST. Programs register at whatever name they know. What the
// health paths say is of no use to a page.
func anyHost(r *http.Request, kind kind) bool {
	return r.Header.Get("Origin") == "" && (kind == discovery || kind == registering || kind == joining || isHealth(r.URL.EscapedPath()))
}

func isHealth(path string) bool { return path == "/healthz" || path == "/readyz" }

// ComparePath is the prefix of paths that read in spite of their method: what they compare with the fleet is
// longer than a URL can be.
const ComparePath = "/diff/"

// CertificatesPath is where the machine of an Envoy reports what is wrong with its certificates: it changes nothing that is served, so viewers may.
const CertificatesPath = "/clients/certificates"

// kindOf looks at the path as the router does: encoded, and not made clean.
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
