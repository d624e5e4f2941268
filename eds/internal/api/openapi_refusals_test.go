package api

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

// The middleware rejects these requests before a handler runs. The OpenAPI document must still describe the status and
// the body of each response.
func TestMiddlewareRejectionsConformToOpenAPI(t *testing.T) {
	r := newRig(t)
	r.opts.Discovery = xds.New(xds.Options{Logger: r.opts.Logger, Policy: func() xds.Policy { return new(auth.Policy) }})
	authenticator, err := auth.New(auth.Options{ClientCA: true})
	if err != nil {
		t.Fatal(err)
	}
	handler := New(r.opts)
	open := func() http.Handler { return middleware.New(handler, middleware.Options{Logger: r.opts.Logger}) }
	secured := middleware.New(handler, middleware.Options{Auth: authenticator, Logger: r.opts.Logger})
	publicPaths := []string{"/healthz", "/readyz", "/openapi.yaml", "/join", "/renew"} // The last two check credentials themselves.
	doc, router := parsedOpenAPI()
	for path, item := range doc.Paths.Map() {
		where := strings.NewReplacer("{service}", "myservice", "{host}", "127.0.0.1:8081", "{id}", "0123456789abcdef", "{fingerprint}", "01").Replace(path)
		for method := range item.Operations() {
			newRequest := func() *http.Request {
				req := httptest.NewRequest(method, where, strings.NewReader(`{"node":{"id":"n"},"resource_names":["myservice"]}`))
				req.Header.Set("Content-Type", "application/json")
				req.Host = "localhost"
				return req
			}
			assertRejected := func(h http.Handler, req *http.Request, status int) {
				t.Helper()
				w := httptest.NewRecorder()
				h.ServeHTTP(w, req)
				if w.Code != status {
					t.Errorf("%s %s returns %d, want %d: %s", method, path, w.Code, status, w.Body)
					return
				}
				documented := newRequest()
				documented.URL.Scheme, documented.URL.Host, documented.Host = "", "", ""
				assertConforms(t, router, documented, reply{w.Code, w.Header(), w.Body.String()})
			}
			elsewhere := newRequest()
			elsewhere.Host = "elsewhere.test"
			elsewhere.Header.Set("Origin", "http://elsewhere.test")
			assertRejected(open(), elsewhere, http.StatusMisdirectedRequest)

			full := middleware.New(http.NotFoundHandler(), middleware.Options{Rate: 1, DiscoveryRate: 1, Logger: r.opts.Logger})
			for range 2 { // This uses up the rate limit's burst.
				full.ServeHTTP(httptest.NewRecorder(), newRequest())
			}
			assertRejected(full, newRequest(), http.StatusTooManyRequests)

			if slices.Contains(publicPaths, path) {
				continue
			}
			assertRejected(secured, newRequest(), http.StatusUnauthorized)
			withoutRole := newRequest() // The certificate is valid, but has no role.
			cert := &x509.Certificate{Subject: pkix.Name{CommonName: "stranger"}}
			withoutRole.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}, VerifiedChains: [][]*x509.Certificate{{cert}}}
			assertRejected(secured, withoutRole, http.StatusForbidden)
		}
	}
}
