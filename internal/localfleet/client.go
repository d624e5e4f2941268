package localfleet

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
)

// requestTimeout bounds one request of a Client. It ends only what no process answers: on a busy
// machine an answer may take seconds.
const requestTimeout = 15 * time.Second

// Answer is what came back for one request through Envoy.
type Answer struct {
	Sent   time.Time
	Got    time.Time
	Status int // 0 when Err is set
	Header http.Header
	Body   string
	Err    error
}

// ID returns the uuid of the upstream that answered, or "" when none did.
func (a Answer) ID() string {
	if a.Status != http.StatusOK || len(a.Body) != 36 || uuid.Validate(a.Body) != nil {
		return ""
	}
	return a.Body
}

// Failure says what is wrong with an answer that is not an upstream's 200, or nil.
func (a Answer) Failure() error {
	switch {
	case a.Err != nil:
		return a.Err
	case a.ID() == "":
		return fmt.Errorf("status %d, body %q", a.Status, a.Body)
	}
	return nil
}

// Client asks one Envoy for `/`. Its methods may be called from any goroutine.
type Client struct {
	url    string
	host   string // "" is that of url
	http   *http.Client
	method string // "" is GET
	body   string
}

// NewClient returns a client of the Envoy that listens on addr. Without keepAlive
// each request has a connection of its own, as curl's does.
func NewClient(addr string, keepAlive bool) *Client { return NewClientVia(addr, keepAlive, nil) }

// NewClientVia is NewClient over connections that dial makes; nil is the ordinary way.
func NewClientVia(addr string, keepAlive bool, dial Dial) *Client {
	transport := &http.Transport{DisableKeepAlives: !keepAlive, MaxIdleConnsPerHost: 64, DialContext: dial}
	return &Client{url: "http://" + addr + "/", http: &http.Client{Transport: transport, Timeout: requestTimeout}}
}

// NewSecureClient returns a client that asks for https://host/, by HTTP/2 if it can. dial connects it to an Envoy.
func NewSecureClient(host string, keepAlive bool, authorities *x509.CertPool, dial Dial) *Client {
	transport := &http.Transport{
		DisableKeepAlives: !keepAlive, MaxIdleConnsPerHost: 64, DialContext: dial,
		ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{RootCAs: authorities, MinVersion: tls.VersionTLS12},
	}
	return &Client{url: "https://" + host + "/", http: &http.Client{Transport: transport, Timeout: requestTimeout}}
}

// Posting returns a client that sends a POST with a small body where c sends a GET.
func (c *Client) Posting() *Client {
	p := *c
	p.method, p.body = http.MethodPost, strings.Repeat("x", 1000)
	return &p
}

// To returns a client that asks for host.
func (c *Client) To(host string) *Client {
	p := *c
	p.host = host
	return &p
}

// At returns a client that asks for path where c asks for /.
func (c *Client) At(path string) *Client {
	p := *c
	p.url = strings.TrimSuffix(c.url, "/") + path
	return &p
}

// Close drops idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Get sends one request. It takes at most requestTimeout.
func (c *Client) Get(ctx context.Context) (a Answer) {
	a.Sent = time.Now()
	defer func() { a.Got = time.Now() }()
	req, err := http.NewRequestWithContext(ctx, c.method, c.url, strings.NewReader(c.body))
	if err != nil {
		a.Err = err
		return a
	}
	req.Host = c.host
	resp, err := c.http.Do(req)
	if err != nil {
		a.Err = err
		return a
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	a.Status, a.Header, a.Body, a.Err = resp.StatusCode, resp.Header, string(body), err
	return a
}

// ExpectIDs returns nil when exactly these upstreams answer: it asks ten times for
// each, and no request may fail. It gives up at the first answer of another one, and
// when one of them has not answered after three times as many requests as there are.
func (c *Client) ExpectIDs(ctx context.Context, want ...string) error {
	seen := make(map[string]bool)
	for i := range 10 * len(want) {
		a := c.Get(ctx)
		if err := a.Failure(); err != nil {
			return err
		}
		if !slices.Contains(want, a.ID()) {
			return fmt.Errorf("%q answered, which is not one of %q", a.ID(), want)
		}
		seen[a.ID()] = true
		if i+1 >= 3*len(want) && len(seen) < len(want) {
			return fmt.Errorf("%d requests were answered by %q alone, not by all of %q", i+1, slices.Sorted(maps.Keys(seen)), want)
		}
	}
	return nil
}
