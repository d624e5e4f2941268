package localfleet

import (
	"crypto/tls"
	"net/http"
)

// NewSecureAPI is like NewAPIVia, but for an EDS server whose API requires TLS.
func NewSecureAPI(addr string, config *tls.Config, dial Dial) *API {
	return &API{base: "https://" + addr, http: &http.Client{
		Transport: &http.Transport{DialContext: dial, TLSClientConfig: config},
		Timeout:   requestTimeout,
	}}
}

// Close closes idle connections.
func (a *API) Close() { a.http.CloseIdleConnections() }
