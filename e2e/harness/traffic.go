package harness

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// AwaitUpstreams waits until exactly these upstreams answer through Envoy.
func (h *Fleet) AwaitUpstreams(us ...*localfleet.Upstream) {
	h.T.Helper()
	h.awaitAnswersFrom(h.Client, h.Service, us)
}

// AwaitServiceUpstreams is like [Fleet.AwaitUpstreams] for one service behind a dynamic Envoy.
func (h *Fleet) AwaitServiceUpstreams(service string, us ...*localfleet.Upstream) {
	h.T.Helper()
	h.awaitAnswersFrom(h.Client.WithHost(service), service, us)
}

// AwaitPathUpstreams is like [Fleet.AwaitUpstreams] for a host and path.
func (h *Fleet) AwaitPathUpstreams(host, path string, us ...*localfleet.Upstream) {
	h.T.Helper()
	h.awaitAnswersFrom(h.Client.WithHost(host).WithPath(path), host+path, us)
}

func (h *Fleet) awaitAnswersFrom(caller *testfleet.Client, target string, us []*localfleet.Upstream) {
	h.T.Helper()
	var ids []string
	for _, u := range us {
		ids = append(ids, u.ID)
	}
	h.Eventually(fmt.Sprintf("%d upstreams answer for %s", len(us), target), func(ctx context.Context) error {
		return caller.ExpectIDs(ctx, ids...)
	})
}

// AwaitNoUpstreams waits until Envoy responds that it has no healthy endpoint.
func (h *Fleet) AwaitNoUpstreams() {
	h.T.Helper()
	h.AwaitResponse(http.StatusServiceUnavailable, "no healthy upstream")
}

// AwaitResponse waits until Envoy responds with this status and body.
func (h *Fleet) AwaitResponse(status int, body string) {
	h.T.Helper()
	h.awaitResponseTo(h.Client, h.Service, status, body)
}

// AwaitServiceResponse is like [Fleet.AwaitResponse] for one service behind a dynamic Envoy.
func (h *Fleet) AwaitServiceResponse(service string, status int, body string) {
	h.T.Helper()
	h.awaitResponseTo(h.Client.WithHost(service), service, status, body)
}

// NoRouteText is the body of the 404 with which the plain listener of rollcall envoy run answers a request without a route.
const NoRouteText = "no route for this host and path: see \"rollcall routes\"\n"

func (h *Fleet) awaitResponseTo(caller *testfleet.Client, target string, status int, body string) {
	h.T.Helper()
	h.Eventually(fmt.Sprintf("%s responds with %d %q", target, status, body), func(ctx context.Context) error {
		if a := caller.Get(ctx); a.Status != status || a.Body != body {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	})
}

// Response is a response whose body has been read.
type Response struct {
	*http.Response
	Text string
}

// ReadResponse takes the results of an HTTP call, and reads and closes the body.
func ReadResponse(resp *http.Response, err error) (Response, error) {
	if err != nil {
		return Response{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return Response{resp, string(body)}, err
}

// Proxy sends a request through Envoy's plain listener. The headers alternate between names and values.
func (h *Fleet) Proxy(ctx context.Context, method, host, path string, headers ...string) (Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+h.Addresses.Listener+path, http.NoBody)
	if err != nil {
		return Response{}, err
	}
	req.Host, req.Close = host, true
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	return ReadResponse(http.DefaultClient.Do(req))
}

// AwaitProxied waits until a GET request through Envoy has the given result. An empty body matches any.
func (h *Fleet) AwaitProxied(host, path string, status int, body string) {
	h.T.Helper()
	h.Eventually(fmt.Sprintf("%s%s responds with %d", host, path, status), func(ctx context.Context) error {
		got, err := h.Proxy(ctx, http.MethodGet, host, path)
		if err == nil && (got.StatusCode != status || (body != "" && got.Text != body)) {
			err = fmt.Errorf("status %d, body %q", got.StatusCode, got.Text)
		}
		return err
	})
}
