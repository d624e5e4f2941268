package consul

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// noAgent is an Agent with no registrations.
type noAgent struct{ http.Handler }

func (noAgent) Describe(*registry.Endpoint) *Definition { return nil }

// fixture is a Server whose Snapshots the test publishes.
type fixture struct {
	*Server
	snap    atomic.Pointer[registry.Snapshot]
	moved   atomic.Int32
	refused atomic.Int32
}

// inBubble runs a test with a Server in virtual time.
func inBubble(t *testing.T, most int, test func(t *testing.T, r *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r, stop := newFixture(t, most)
		test(t, r)
		stop()
	})
}

func newFixture(t *testing.T, most int) (r *fixture, stop func()) {
	r = &fixture{}
	r.snap.Store(registrytest.Unsettled())
	r.Server = New(Options{
		Snapshot: r.snap.Load, Datacenter: "rollcall", Name: "eds-1", Address: "10.0.0.9:8080", Version: "v1", Agent: noAgent{http.NotFoundHandler()}, MaxBlocking: most,
		OnAck: func() { r.moved.Add(1) }, Refused: func(string) { r.refused.Add(1) },
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); r.Run(ctx) }()
	return r, func() { cancel(); <-done }
}

func (r *fixture) publish(services ...registry.Service) {
	snap := registrytest.Settled(services...)
	r.snap.Store(snap)
	r.Update(snap)
}

// response is what a reader received.
type response struct {
	status int
	index  uint64
	body   string
	after  time.Duration
}

// get asks as a reader at an address.
func (r *fixture) get(ctx context.Context, from, path string) response {
	req := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+path, nil)
	req.RemoteAddr = from
	w, start := httptest.NewRecorder(), time.Now()
	r.ServeHTTP(w, req)
	index, _ := strconv.ParseUint(w.Header().Get("X-Consul-Index"), 10, 64)
	return response{w.Code, index, w.Body.String(), time.Since(start)}
}

// begin asks in the background, and returns once the query is held or answered.
func (r *fixture) begin(ctx context.Context, from, path string) <-chan response {
	answered := make(chan response, 1)
	go func() { answered <- r.get(ctx, from, path) }()
	synctest.Wait()
	return answered
}

// withIndex appends the index that the reader already has to path.
func withIndex(path string, index uint64) string {
	return path + "index=" + strconv.FormatUint(index, 10)
}
