package testfleet

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Client sends requests through one Envoy. Its With methods choose the request.
type Client struct{ localfleet.Client }

// NewClient is like [localfleet.NewClient].
func NewClient(addr string, keepAlive bool) *Client { return NewClientVia(addr, keepAlive, nil) }

// NewClientVia is like NewClient, but opens its connections with dial.
func NewClientVia(addr string, keepAlive bool, dial localfleet.Dial) *Client {
	return &Client{*localfleet.NewClientVia(addr, keepAlive, dial)}
}

// NewSecureClient returns a client that requests https://host/, over HTTP/2 if possible. The function dial must connect
// to an Envoy.
func NewSecureClient(host string, keepAlive bool, authorities *x509.CertPool, dial localfleet.Dial) *Client {
	transport := &http.Transport{
		DisableKeepAlives:   !keepAlive,
		MaxIdleConnsPerHost: 64,
		DialContext:         dial,
		ForceAttemptHTTP2:   true,
		TLSClientConfig:     &tls.Config{RootCAs: authorities, MinVersion: tls.VersionTLS12},
	}
	client := &http.Client{Transport: transport, Timeout: localfleet.RequestTimeout}
	return &Client{localfleet.Client{URL: "https://" + host + "/", HTTP: client}}
}

// WithPost returns a copy of c that sends POST requests with a small body.
func (c *Client) WithPost() *Client {
	p := *c
	p.Method, p.Body = http.MethodPost, strings.Repeat("x", 1000)
	return &p
}

// WithHost returns a copy of c that sets the Host header to host.
func (c *Client) WithHost(host string) *Client {
	p := *c
	p.Host = host
	return &p
}

// WithPath returns a copy of c that requests path instead of /.
func (c *Client) WithPath(path string) *Client {
	p := *c
	p.URL = strings.TrimSuffix(c.URL, "/") + path
	return &p
}

// WithTimeout returns a copy of c whose requests may take as long as timeout.
func (c *Client) WithTimeout(timeout time.Duration) *Client {
	p := *c
	p.HTTP = &http.Client{Transport: c.HTTP.Transport, Timeout: timeout}
	return &p
}
