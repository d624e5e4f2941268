package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// SiteCertificate describes the automatic certificate of one host. It never includes the key.
type SiteCertificate struct {
	Host string `json:"host"`

	// These three are zero until the host has a certificate.
	Serial    string    `json:"serial,omitempty"` // In hexadecimal.
	ValidFrom time.Time `json:"valid_from,omitzero"`
	Expires   time.Time `json:"expires,omitzero"`

	// NextOrder is the earliest time for the next order. It is zero if no Envoy needs the certificate any more.
	NextOrder  time.Time `json:"next_order,omitzero"`
	IsOrdering bool      `json:"ordering,omitzero"` // An order is running, or an operator has asked for one.
	// Envoys counts the Envoys that need the certificate, and those of them that have fetched the current one.
	Envoys    Acked  `json:"envoys"`
	LastError string `json:"last_error,omitempty"` // Why the host has not got its next certificate.
}

// SiteCertificates returns the hosts that have or need an automatic certificate, sorted by name.
func (c *Client) SiteCertificates(ctx context.Context) (Answer[[]SiteCertificate], error) {
	return get[[]SiteCertificate](ctx, c, "/certificates", nil, "certificates")
}

// RenewSiteCertificate asks the EDS servers to order a host's certificate now. It does not wait for the order, and returns
// the current certificate.
func (c *Client) RenewSiteCertificate(ctx context.Context, host string) (Answer[SiteCertificate], error) {
	path := "/certificates/" + url.PathEscape(host) + "/renew"
	return fetch[SiteCertificate](ctx, c, request{method: http.MethodPost, path: path}, "")
}
