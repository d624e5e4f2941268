package localfleet

import (
	"crypto/tls"
	"net/http"
	"strings"
)

// UseTLS makes the client use HTTPS and, unless token is empty, send it as a bearer token. It must be called before the
// first request.
func (a *API) UseTLS(config *tls.Config, token string) {
	a.base = strings.Replace(a.base, "http://", "https://", 1)
	transport := a.http.Transport.(*http.Transport) // NewAPIVia always sets this type.
	transport.TLSClientConfig = config
	if token != "" {
		a.http.Transport = bearerTransport{transport, token}
	}
}

// bearerTransport adds a bearer token to every request.
type bearerTransport struct {
	next  http.RoundTripper
	token string
}

// RoundTrip implements http.RoundTripper.
func (b bearerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.next.RoundTrip(r)
}
