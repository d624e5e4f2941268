package client

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// ErrUnreachable means that no server responded.
var ErrUnreachable = errors.New("no answer")

// wrongPortHint is for users who may have given another port of an EDS server.
const wrongPortHint = "this does not look like the HTTP API, whose default port is 8080 (18000 is gRPC, 7946 gossip)"

// ErrNotTheAPI means that something other than the API responded.
var ErrNotTheAPI = errors.New(wrongPortHint)

// errNotHTTP replaces an error that would quote raw bytes of another protocol.
var errNotHTTP = errors.New("it answers, but not in HTTP")

// unreachableError wraps err in ErrUnreachable, with a hint if err suggests the wrong scheme or port.
func unreachableError(server string, err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	_, noTLS := errors.AsType[tls.RecordHeaderError](err)
	if strings.Contains(err.Error(), "malformed HTTP response") {
		err = errNotHTTP
	}
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		err = fmt.Errorf("it does not use TLS, so give its URL with http://: %w", err)
	case noTLS, err == errNotHTTP, errors.Is(err, io.EOF), isCertificateRequired(err):
		err = fmt.Errorf("%s: %w", wrongPortHint, err)
	}
	return fmt.Errorf("%w from the EDS server at %s: %w", ErrUnreachable, server, err)
}

// isCertificateRequired reports whether a TLS server rejected the connection for lack of a client certificate. The HTTP
// API never does that, because it also accepts tokens, so this must be another port.
func isCertificateRequired(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), "tls: certificate required")
}

// plainHTTPRejection is how Go's HTTPS servers respond to a plain HTTP request.
const plainHTTPRejection = "Client sent an HTTP request to an HTTPS server."

// nonAPIError returns the error for a response that did not come from the API. A 5xx or 429 status may come from a
// proxy and be temporary, so it becomes a *Problem.
func nonAPIError(server string, resp *http.Response, body []byte) error {
	address, plain := strings.CutPrefix(server, "http://")
	p := &Problem{Title: http.StatusText(resp.StatusCode), Status: resp.StatusCode, Server: server}
	switch {
	case plain && strings.TrimSpace(string(body)) == plainHTTPRejection:
		p.Detail = fmt.Sprintf("%s speaks TLS, give its URL as https://%s", server, address)
		return p
	case resp.StatusCode/100 == 5, resp.StatusCode == http.StatusTooManyRequests:
		p.Detail = Printable(fmt.Sprintf("%s answered %s and did not say why: %s", server, resp.Status, wrongPortHint))
		return p
	case strings.HasPrefix(resp.Header.Get("Content-Type"), "application/grpc"):
		return fmt.Errorf("%s answers as a gRPC server: %w", server, ErrNotTheAPI)
	default:
		return fmt.Errorf("%s answered %s: %w", server, Printable(resp.Status), ErrNotTheAPI)
	}
}

// withProxyHint adds the proxy that the request went through to err, unless the API itself rejected the request. The
// proxy may have responded instead of the API, which is common when http_proxy is set for other programs.
func (c *Client) withProxyHint(req *http.Request, err error) error {
	p, isProblem := errors.AsType[*Problem](err)
	rejectedByAPI := isProblem && p.Type != ""
	if err == nil || rejectedByAPI {
		return err
	}
	proxy, _ := c.proxy(req) // Any error here has already been reported as err.
	if proxy == nil {
		return err
	}
	return fmt.Errorf("%w; the request went to the proxy %s from the environment: to bypass it, add %s to no_proxy",
		err, proxy.Redacted(), req.URL.Hostname())
}

// streamEndedError returns the error for an event stream that was working and then ended.
func streamEndedError(server string, err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w any more: the EDS server at %s has ended the stream", ErrUnreachable, server)
	}
	return unreachableError(server, err)
}
