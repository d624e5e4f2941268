package client

import (
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
)

// Forward returns a reverse proxy that sends requests, such as those of a local browser, to the first server that
// responds. It adds the token and the certificate of c. Anyone who can reach the handler has the same permissions as c,
// so you must restrict access to it.
func (c *Client) Forward() http.Handler {
	return &httputil.ReverseProxy{
		Transport: &failoverTransport{Client: c}, FlushInterval: -1, // Flush immediately, for the event stream.
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.Header.Del("Cookie")
			if c.token != "" && p.In.Header.Get("Authorization") == "" { // A token that the user has entered takes precedence.
				p.Out.Header.Set("Authorization", "Bearer "+c.token)
			}
		},
	}
}

// failoverTransport keeps using one server until a connection to it fails, and then moves to the next.
type failoverTransport struct {
	*Client
	current atomic.Int64 // The index in allServers, modulo its length.
}

// RoundTrip implements http.RoundTripper. A request with a body is not retried, because the failed attempt has closed
// the body.
func (f *failoverTransport) RoundTrip(in *http.Request) (resp *http.Response, err error) {
	servers := f.allServers()
	for range servers {
		index := f.current.Load()
		server, _ := url.Parse(servers[index%int64(len(servers))]) // allServers returns only valid URLs.
		p := httputil.ProxyRequest{In: in, Out: in.Clone(in.Context())}
		p.SetURL(server)
		// Only same-origin requests are rewritten, so that the server still recognizes cross-origin ones.
		if in.Header.Get("Origin") == "http://"+in.Host {
			p.Out.Header.Set("Origin", server.Scheme+"://"+server.Host)
		}
		resp, err = f.http.Transport.RoundTrip(p.Out)
		if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
			break
		}
		if f.current.CompareAndSwap(index, (index+1)%int64(len(servers))); in.Body != nil {
			break
		}
	}
	return resp, err
}
