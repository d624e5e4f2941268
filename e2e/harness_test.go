package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// waitTimeout limits waits for steps that take a few seconds at most on an idle machine. On a busy machine, the slowest
// steps have taken more than 40 s.
const waitTimeout = time.Minute

// harness wraps a local fleet for one test. Its methods fail the test on an error, and its processes are killed when
// the test ends.
type harness struct {
	*localfleet.Fleet
	t      *testing.T
	called connections // Connections to the gRPC backends.
}

func newHarness(t *testing.T) *harness {
	t.Helper()
	startQueue.await(t)
	addrs, err := localfleet.FreeAddresses()
	if err != nil {
		t.Fatal(err)
	}
	h := newHarnessAt(t, addrs)
	h.Pool = localfleet.UniquePoolName()
	return h
}

func newHarnessAt(t *testing.T, addrs localfleet.Addresses) *harness {
	t.Helper()
	h := &harness{t: t, Fleet: localfleet.NewFleet(localfleet.Options{
		Binary: binary, Envoy: envoyPath, Dir: t.TempDir(), Addresses: addrs,
	})}
	t.Cleanup(func() {
		h.Kill()
		for _, p := range h.Processes() {
			if t.Failed() {
				t.Logf("the last lines of %s:\n%s", p.Name, p.Tail(25))
			}
		}
	})
	return h
}

// testContext returns a context that times out after d. Time spent waiting in startQueue does not count.
func testContext(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	startQueue.await(t)
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// must fails the test on an error, and returns v.
func must[T any](t *testing.T, v T, err error) T {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// awaitLog waits until the process has logged what.
func awaitLog(t *testing.T, p *localfleet.Process, what string) {
	t.Helper()
	err := p.Await(testContext(t, waitTimeout), func(context.Context) error {
		if !strings.Contains(p.Log(), what) {
			return fmt.Errorf("%s has not logged %q", p.Name, what)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// eds starts the EDS server and waits until it is ready.
func (h *harness) eds(args ...string) *localfleet.Process {
	h.t.Helper()
	p, err := h.EDS(testContext(h.t, waitTimeout), args...)
	return must(h.t, p, err)
}

// envoy starts Envoy with api and waits until it serves.
func (h *harness) envoy(api envoy.API, args ...string) *localfleet.Process {
	h.t.Helper()
	if api == envoy.REST {
		args = append(args, "--refresh-delay", "100ms")
	}
	p, err := h.Envoy(testContext(h.t, waitTimeout), string(api), args...)
	return must(h.t, p, err)
}

// upstream starts an upstream on a free port, and waits until it answers and the EDS server lists it as a member. An
// upstream answers before it has joined, and until then the server rejects commands for its service or its address.
//
// If the first EDS server is not running or requires credentials, upstream waits only for the answer.
func (h *harness) upstream(args ...string) *localfleet.Upstream {
	h.t.Helper()
	u := h.unjoinedUpstream(args...)
	h.eventually("the EDS server lists "+u.Name, func(ctx context.Context) error {
		status, members, err := h.API.Do(ctx, http.MethodGet, "/members", "")
		if err == nil && status == http.StatusOK && !strings.Contains(members, u.ID) {
			return fmt.Errorf("%s is not a member", u.ID)
		}
		return nil
	})
	return u
}

// unjoinedUpstream is like upstream, but waits only until the upstream answers. Use it for an upstream that cannot join.
func (h *harness) unjoinedUpstream(args ...string) *localfleet.Upstream {
	h.t.Helper()
	port := mustFunc(localfleet.FreePort())(h.t)
	u, err := h.Upstream(testContext(h.t, waitTimeout), port, args...)
	return must(h.t, u, err)
}

// mustFunc is like must, but accepts the two results of a call directly: mustFunc(f())(t).
func mustFunc[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		return must(t, v, err)
	}
}

// eventually fails the test unless check returns nil in time.
func (h *harness) eventually(what string, check func(context.Context) error) {
	h.t.Helper()
	if err := localfleet.Eventually(testContext(h.t, waitTimeout), check); err != nil {
		h.t.Fatalf("%s: %v", what, err)
	}
}

// awaitUpstreams waits until exactly these upstreams answer through Envoy.
func (h *harness) awaitUpstreams(us ...*localfleet.Upstream) {
	h.t.Helper()
	var ids []string
	for _, u := range us {
		ids = append(ids, u.ID)
	}
	h.eventually(fmt.Sprintf("%d upstreams through envoy", len(us)), func(ctx context.Context) error {
		return h.Client.ExpectIDs(ctx, ids...)
	})
}

// awaitRemoval waits until Envoy has removed the host on u's port.
func (h *harness) awaitRemoval(u *localfleet.Upstream) {
	h.t.Helper()
	h.eventually("envoy lets go of a host", func(ctx context.Context) error {
		ports, err := h.Admin.HostPorts(ctx, localfleet.Backend)
		if err == nil && slices.Contains(ports, u.Port) {
			err = fmt.Errorf("envoy still has port %d", u.Port)
		}
		return err
	})
}

// load starts sending requests through Envoy. Stop it with assertNoFailures.
func (h *harness) load() *localfleet.Load {
	h.t.Helper()
	client := localfleet.NewClient(h.Addresses.Listener, true)
	h.t.Cleanup(client.Close)
	return localfleet.StartLoad(testContext(h.t, 3*time.Minute), client, 200)
}

// assertNoFailures stops l and fails the test unless an upstream answered every request.
func (h *harness) assertNoFailures(l *localfleet.Load) localfleet.Answers {
	h.t.Helper()
	time.Sleep(600 * time.Millisecond) // The load continues for a while, because a failure can follow its cause late.
	h.awaitEnoughRequests(l)
	answers := l.Stop()
	if failed := answers.Failed(); len(failed) > 0 {
		h.t.Errorf("%d of %d requests failed, the first after %s: %v", len(failed), len(answers),
			failed[0].Sent.Sub(answers[0].Sent), failed[0].Failure())
	}
	return answers
}
