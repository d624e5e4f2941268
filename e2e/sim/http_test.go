package sim

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"time"
)

const (
	connectTimeout = 3 * time.Second
	requestTimeout = 20 * time.Second
)

// request is a call of rollcall's HTTP API. Package client is not used, because it opens real sockets.
type request struct {
	server       *server // Nil for the agent on the caller's machine.
	method, path string
	header       http.Header
	body         any           // Sent as JSON, unless it is nil.
	into         any           // Receives the response, unless it is nil.
	timeout      time.Duration // The default is requestTimeout.
}

type statusError struct {
	code int
	body []byte
}

func (e statusError) Error() string { return fmt.Sprintf("status %d: %s", e.code, e.body) }

// call sends a request from a process, and returns an error unless the response has a 2xx status.
func (w *world) call(p *process, r request) error {
	ctx, cancel := context.WithTimeout(p.ctx, cmp.Or(r.timeout, requestTimeout))
	defer cancel()
	resp, err := w.send(ctx, p, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var body []byte
	w.blocking(func() { body, err = io.ReadAll(resp.Body) })
	switch {
	case err != nil:
		return err
	case resp.StatusCode/100 != 2:
		return statusError{resp.StatusCode, bytes.TrimSpace(body)}
	case r.into == nil || len(body) == 0:
		return nil
	default:
		return json.Unmarshal(body, r.into)
	}
}

func (w *world) send(ctx context.Context, p *process, r request) (resp *http.Response, err error) {
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, connectTimeout)
			defer cancel()
			return p.net.Dial(ctx, network, address)
		},
	}
	var baseURL string
	switch {
	case r.server == nil:
		baseURL = "http://" + agentHTTP.String()
	case w.hasCA:
		baseURL = "https://" + r.server.machine.at(httpPort).String()
		transport.TLSClientConfig = w.tlsConfig(p.machine)
	default:
		baseURL = "http://" + r.server.machine.at(httpPort).String()
	}
	var body []byte
	if r.body != nil {
		body, err = json.Marshal(r.body)
		w.must(err)
	}
	req, err := http.NewRequestWithContext(ctx, r.method, baseURL+r.path, bytes.NewReader(body))
	w.must(err)
	req.Header.Set("Content-Type", "application/json")
	maps.Copy(req.Header, r.header)
	w.blocking(func() { resp, err = transport.RoundTrip(req) })
	return resp, err
}

// serve runs an HTTP server until its process is killed.
func (w *world) serve(lis net.Listener, handler http.Handler) {
	srv := &http.Server{Handler: handler}
	w.goroutines.Go(func() { _ = srv.Serve(lis) })
}

func outcome(err error) string {
	if err != nil {
		return err.Error()
	}
	return "ok"
}
