package testfleet

import (
	"crypto/tls"
	"net/http"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// NewSecureAPI is like [localfleet.NewAPIVia], but for an EDS server whose API requires TLS.
func NewSecureAPI(addr string, config *tls.Config, dial localfleet.Dial) *localfleet.API {
	return &localfleet.API{BaseURL: "https://" + addr, HTTP: &http.Client{
		Transport: &http.Transport{DialContext: dial, TLSClientConfig: config},
		Timeout:   localfleet.RequestTimeout,
	}}
}

// UseTLS makes the client use HTTPS and, unless token is empty, send it as a bearer token. It must be called before the
// first request.
func UseTLS(a *localfleet.API, config *tls.Config, token string) {
	a.BaseURL = strings.Replace(a.BaseURL, "http://", "https://", 1)
	transport := a.HTTP.Transport.(*http.Transport) // NewAPIVia always sets this type.
	transport.TLSClientConfig = config
	if token != "" {
		a.HTTP.Transport = bearerTransport{transport, token}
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
