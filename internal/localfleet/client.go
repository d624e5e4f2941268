package localfleet

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
)

// RequestTimeout limits one request. It is only meant to catch requests that will never be answered, so it is generous:
// on a busy machine a response can take seconds.
const RequestTimeout = 15 * time.Second

// Answer is the outcome of one request through Envoy.
type Answer struct {
	Sent     time.Time
	Received time.Time
	Status   int // Zero if no response arrived.
	Header   http.Header
	Body     string
	Err      error
}

// ID returns the UUID of the upstream that answered, or "" if no upstream did. The upstreams of a local fleet respond
// to every request with their UUID as the body.
func (a Answer) ID() string {
	id := strings.TrimSuffix(a.Body, "\n")
	if a.Status != http.StatusOK || len(id) != 36 || uuid.Validate(id) != nil {
		return ""
	}
	return id
}

// Failure returns nil if an upstream answered with status 200, and otherwise an error that describes the outcome.
func (a Answer) Failure() error {
	switch {
	case a.Err != nil:
		return a.Err
	case a.ID() == "":
		return fmt.Errorf("status %d, body %q", a.Status, a.Body)
	}
	return nil
}

// Client sends requests through one Envoy, by default GET /. It is safe for concurrent use.
type Client struct {
	URL    string
	Host   string // The Host header. If empty, the host in URL is used.
	HTTP   *http.Client
	Method string // Empty means GET.
	Body   string
}

// NewClient returns a client for the Envoy that listens on addr. Without keepAlive, each request opens a new
// connection, as curl does.
func NewClient(addr string, keepAlive bool) *Client { return NewClientVia(addr, keepAlive, nil) }

// NewClientVia is like NewClient, but opens its connections with dial. A nil dial selects the default dialer.
func NewClientVia(addr string, keepAlive bool, dial Dial) *Client {
	transport := &http.Transport{DisableKeepAlives: !keepAlive, MaxIdleConnsPerHost: 64, DialContext: dial}
	return &Client{URL: "http://" + addr + "/", HTTP: &http.Client{Transport: transport, Timeout: RequestTimeout}}
}

// Close closes idle connections.
func (c *Client) Close() { c.HTTP.CloseIdleConnections() }

// Get sends one request. By default, it takes at most RequestTimeout.
func (c *Client) Get(ctx context.Context) (a Answer) {
	a.Sent = time.Now()
	defer func() { a.Received = time.Now() }()
	req, err := http.NewRequestWithContext(ctx, c.Method, c.URL, strings.NewReader(c.Body))
	if err != nil {
		a.Err = err
		return a
	}
	req.Host = c.Host
	resp, err := c.HTTP.Do(req)
	if err != nil {
		a.Err = err
		return a
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	a.Status, a.Header, a.Body, a.Err = resp.StatusCode, resp.Header, string(body), err
	return a
}

// ExpectIDs returns nil if exactly the given upstreams answer. It sends ten requests per upstream, and all must
// succeed. It fails early if any other upstream answers, or if a wanted upstream has not answered after three requests
// per upstream.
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
			return fmt.Errorf("%d requests were answered only by %q, not by all of %q",
				i+1, slices.Sorted(maps.Keys(seen)), want)
		}
	}
	return nil
}
