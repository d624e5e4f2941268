// Package client is a Go client for the HTTP API of rollcall's EDS servers. It reads the state of services, changes
// overrides, and subscribes to events. The rollcall CLI is built on it, and you can import it in deployment tools and
// dashboards.
//
// Requests and responses are typed, and every [Answer] also holds the original JSON. When a server rejects a request,
// the error is a [*Problem]. If you configure several servers, each request fails over until one responds.
//
// The API uses these terms:
//   - A host is an endpoint: one IP address and port of a service. It is served if it receives traffic.
//   - A member is a process in the gossip pool.
//   - An xDS client is an Envoy or a proxyless gRPC application.
//   - An override is an operator's instruction, such as a drain, that takes precedence over what rollcall observes.
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	// DefaultServer is the default API address of rollcall eds.
	DefaultServer = "127.0.0.1:8080"
	defaultPort   = "8080"
	// DefaultTimeout is the time limit for a request, including all the servers that are tried.
	DefaultTimeout = 10 * time.Second

	maxAnswer = 64 << 20
)

// Options configure a Client.
type Options struct {
	// Servers lists the EDS servers to try, in order, as URLs or as host[:port]. It defaults to DefaultServer.
	//
	// An entry without a scheme uses port 8080 unless it has a port. It uses https:// if TLS is set or if a Token would
	// leave this machine, and http:// otherwise.
	Servers []string

	// At is the id of another EDS server in the fleet, to which Servers forward the requests. It applies to Status,
	// Why, Clients, History, Guards and ReleaseGuard. If it is empty, the server that receives a request handles it.
	At string

	// Actor is the name that the audit log records for changes. If it is empty, the server records the IP address.
	Actor   string
	Timeout time.Duration // Timeout limits each request. Zero means DefaultTimeout.
	// Token is an optional bearer token. It requires servers that use https:// or run on this machine.
	Token string
	// TLS configures connections to https:// servers. If it is nil, the system's CAs are used.
	TLS *tls.Config

	// Unsettled, if not nil, is called when a response comes from a server whose gossip has not settled yet, so that
	// its lists may be incomplete. It may be called from any goroutine.
	Unsettled func(server string)
}

// Client sends requests to the API. It is safe for concurrent use.
type Client struct {
	servers []string
	at      string // Routes requests to the server in Options.At.
	actor   string
	timeout time.Duration
	token   string
	http    *http.Client
	proxy   func(*http.Request) (*url.URL, error) // Looks up the proxy in the environment.

	unsettled func(server string)
}

// New returns a Client. It fails if a server is invalid, or if the token would be sent to one unencrypted. Call Close
// to release idle connections.
func New(opts Options) (*Client, error) {
	c := &Client{actor: opts.Actor, timeout: cmp.Or(opts.Timeout, DefaultTimeout), token: opts.Token, unsettled: opts.Unsettled, proxy: http.ProxyFromEnvironment}
	if opts.At != "" {
		c.at = "/servers/" + url.PathEscape(opts.At)
	}
	servers := opts.Servers
	if len(servers) == 0 {
		servers = []string{DefaultServer}
	}
	for _, s := range servers {
		server, err := opts.parseServer(strings.TrimSpace(s))
		if err != nil {
			return nil, err
		}
		if opts.Token != "" && inTheClear(server) {
			return nil, fmt.Errorf("the token would be sent to %s in the clear: give an https:// URL", server)
		}
		c.servers = append(c.servers, server)
	}
	c.http = &http.Client{
		Transport:     &http.Transport{Proxy: func(r *http.Request) (*url.URL, error) { return c.proxy(r) }, DialContext: dial, ForceAttemptHTTP2: true, TLSClientConfig: opts.TLS},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c, nil
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// parseServer returns the base URL for an entry of Servers.
func (o Options) parseServer(s string) (string, error) {
	whole := s
	bare := !strings.Contains(s, "://")
	if bare {
		if ip, err := netip.ParseAddr(s); err == nil && ip.Is6() {
			whole = "[" + s + "]"
		}
		whole = "http://" + whole
	}
	u, err := url.Parse(whole)
	if err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") || u.RawQuery != "" || u.Fragment != "" {
		return "", fmt.Errorf("%q is neither the address nor the URL of an EDS server, such as %s or https://10.0.0.5:8080", s, DefaultServer)
	}
	if bare && u.Port() == "" {
		u.Host = strings.TrimSuffix(u.Host, ":") + ":" + defaultPort
	}
	if bare && (o.TLS != nil || o.Token != "" && inTheClear(u.String())) {
		u.Scheme = "https"
	}
	return strings.TrimRight(u.String(), "/"), nil
}

// isRemotePlaintext reports whether requests to server would leave this machine unencrypted.
func inTheClear(server string) bool {
	u, err := url.Parse(server)
	if err != nil || u.Scheme == "https" {
		return err != nil
	}
	ip, err := netip.ParseAddr(u.Hostname())
	return u.Hostname() != "localhost" && (err != nil || !ip.IsLoopback())
}

// request describes one API call.
type request struct {
	method string
	path   string // Already URL-escaped.
	query  url.Values
	body   any // Encoded as JSON, unless it is nil.
	match  string
	wait   time.Duration // How long the server may wait for ACKs, which is added to the timeout.
	plain  bool          // The response is plain text instead of JSON.
}

// response is the body and ETag of a successful response.
type answer struct {
	body []byte
	etag string
}

// do tries the servers in order until one responds. It does not retry a write that may have reached a server.
func (c *Client) do(ctx context.Context, r request) (answer, error) {
	deadline := time.Now().Add(c.timeout)
	var errs []error
	for i, server := range c.servers {
		left := time.Until(deadline)
		left = max(left/time.Duration(len(c.servers)-i), min(left, lookupRoom))
		got, err := c.ask(ctx, server, left+r.wait, r)
		if err == nil || ctx.Err() != nil || !r.again(err) {
			return got, err
		}
		errs = append(errs, err)
	}
	return answer{}, errors.Join(errs...)
}

// canRetry reports whether it is safe to try the next server after err.
func (r request) again(err error) bool {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Status == http.StatusServiceUnavailable
	}
	op, ok := errors.AsType[*net.OpError](err)
	return r.method == http.MethodGet || (ok && op.Op == "dial")
}

func (c *Client) ask(ctx context.Context, server string, limit time.Duration, r request) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	req, err := c.newRequest(ctx, server, r)
	if err != nil {
		return answer{}, err
	}
	got, err := c.exchange(server, req, r.plain)
	return got, c.through(req, err)
}

// roundTrip sends req and returns the response, or an error unless it has a 2xx status and the expected media type.
func (c *Client) exchange(server string, req *http.Request, plain bool) (answer, error) {
	want := mediaJSON
	if plain {
		want = mediaText
	}
	resp, err := c.http.Do(req) // #nosec G704 -- the caller names the server
	if err != nil {
		return answer{}, unreachable(server, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	switch {
	case err != nil:
		return answer{}, unreachable(server, err)
	case len(body) > maxAnswer:
		return answer{}, fmt.Errorf("the answer of %s is longer than %d bytes", server, maxAnswer)
	case resp.StatusCode/100 != 2, resp.StatusCode != http.StatusNoContent && mediaOf(resp) != want:
		return answer{}, refusal(server, resp, body)
	}
	if c.unsettled != nil && resp.Header.Get(fleet.UnsettledHeader) != "" {
		c.unsettled(server)
	}
	return answer{body: body, etag: resp.Header.Get("ETag")}, nil
}

func (c *Client) newRequest(ctx context.Context, server string, r request) (*http.Request, error) {
	var body io.Reader
	if r.body != nil {
		b, err := json.Marshal(r.body)
		if err != nil {
			return nil, fmt.Errorf("encode the request: %w", err)
		}
		body = bytes.NewReader(b)
	}
	where := server + c.at + r.path
	if len(r.query) > 0 {
		where += "?" + r.query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, r.method, where, body)
	if err != nil {
		return nil, fmt.Errorf("make the request: %w", err)
	}
	set := func(name, value string) {
		if value != "" {
			req.Header.Set(name, value)
		}
	}
	if r.body != nil {
		set("Content-Type", "application/json")
	}
	set("If-Match", r.match)
	set(fleet.ActorHeader, c.actor)
	if c.token != "" {
		set("Authorization", "Bearer "+c.token)
	}
	return req, nil
}
