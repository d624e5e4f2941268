package harness

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Fleet is the EDS servers, Envoys and upstreams of one test, on loopback. Its methods fail the test on an error, and
// its processes are killed when the test ends.
type Fleet struct {
	*Local
	T *testing.T

	twin *twin // Nil unless the EDS server has a twin.
}

// Local is the name under which a [Fleet] embeds its [testfleet.Fleet], whose methods return errors.
type Local = testfleet.Fleet

// New returns a fleet with its own ports and gossip pool, and no processes yet.
func New(t *testing.T) *Fleet {
	t.Helper()
	h := NewAt(t, FreeAddresses(t))
	h.Pool = testfleet.UniquePoolName()
	return h
}

// NewAt is like [New], but uses the given addresses and rollcall's default gossip pool.
func NewAt(t *testing.T, addrs localfleet.Addresses) *Fleet {
	t.Helper()
	h := &Fleet{T: t, Local: testfleet.NewFleet(localfleet.Options{
		Binary: Binary, Envoy: EnvoyPath, Dir: t.TempDir(), Addresses: addrs,
	})}
	t.Cleanup(func() {
		h.Kill()
		for _, p := range h.Processes() {
			logIfFailed(t, p)
		}
	})
	return h
}

// ForEachTransport runs test once for each of Envoy's transports, in parallel.
func ForEachTransport(t *testing.T, test func(*Fleet, envoy.API)) {
	for _, api := range envoy.APIs() {
		t.Run(string(api), func(t *testing.T) {
			Parallel(t)
			test(New(t), api)
		})
	}
}

// AddEDS starts the EDS server and waits until it is ready. The server gets a twin if the test [NeedsTwin].
func (h *Fleet) AddEDS(args ...string) *localfleet.Process {
	h.T.Helper()
	server := must.Get(h.EDS(Context(h.T), args...))(h.T)
	h.AddTwin(args...)
	return server
}

// AddSecondEDS starts another EDS server in the pool, and waits until it serves the service with one
// endpoint.
func (h *Fleet) AddSecondEDS() *localfleet.API {
	h.T.Helper()
	at := FreeAddresses(h.T)
	must.Get(h.StartEDSAt(at, "--join", h.Addresses.Gossip))(h.T)
	api := localfleet.NewAPI(at.HTTP)
	h.Eventually("the second EDS server serves the program", HasServed(api, "myservice", true))
	return api
}

// AddUpstream starts an upstream on a free port, and waits until it answers and the EDS server lists it as a member.
// Until then, the server rejects commands for its service or its address. If the first EDS server is not running or
// requires credentials, AddUpstream waits only for the answer.
func (h *Fleet) AddUpstream(args ...string) *localfleet.Upstream {
	h.T.Helper()
	u := h.AddUnjoinedUpstream(args...)
	h.Eventually("the EDS server lists "+u.Name, func(ctx context.Context) error {
		status, members, err := h.API.Do(ctx, http.MethodGet, "/members", "")
		if err == nil && status == http.StatusOK && !strings.Contains(members, u.ID) {
			return fmt.Errorf("%s is not a member", u.ID)
		}
		return nil
	})
	return u
}

// AddUnjoinedUpstream is like [Fleet.AddUpstream] for an upstream that cannot join. It waits only for the answer.
func (h *Fleet) AddUnjoinedUpstream(args ...string) *localfleet.Upstream {
	h.T.Helper()
	port := FreePort(h.T)
	return must.Get(h.Upstream(Context(h.T), port, args...))(h.T)
}

// AddUnroutedUpstream starts an upstream of another service: no request is routed to it until an operator
// lists it.
func (h *Fleet) AddUnroutedUpstream() *localfleet.Upstream {
	h.T.Helper()
	return h.AddUpstream("--service", "other")
}
