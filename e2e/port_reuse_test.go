package e2e

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// takeOver serves at a killed upstream's port, as an unrelated program would, and counts the
// requests for / that it gets.
func takeOver(t *testing.T, port int) *atomic.Int32 {
	t.Helper()
	var lc net.ListenConfig
	var ln net.Listener
	err := localfleet.Eventually(testContext(t, waitTimeout), func(ctx context.Context) (err error) {
		ln, err = lc.Listen(ctx, "tcp", localfleet.LoopbackAddr(port))
		return err
	})
	must(t, 0, err)
	var requests atomic.Int32
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			requests.Add(1)
		}
		_, _ = w.Write([]byte("another program"))
	})}
	ended := make(chan error, 1)
	go func() { ended <- srv.Serve(ln) }()
	t.Cleanup(func() {
		_ = srv.Close()
		if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	return &requests
}

func TestProgramOnADeadUpstreamsPortIsNeverServed(t *testing.T) {
	t.Parallel()
	for _, profile := range []string{"lan", "wan"} {
		t.Run(profile, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			h.eds("--profile", profile)
			a, b, c := h.upstream("--profile", profile), h.upstream("--profile", profile), h.upstream("--profile", profile)
			h.envoy("grpc")
			h.awaitUpstreams(a, b, c)
			load := h.load()
			c.Kill()
			h.awaitRemoval(c) // this takes milliseconds; it must not be added again
			requests := takeOver(t, c.Port)
			time.Sleep(5 * time.Second) // The program must get no request for five probe intervals.
			if profile == "lan" {       // With the wan profile, gossip takes much longer to notice the death.
				h.awaitDepartedMember()
			}
			h.assertNoFailures(load)
			if n := requests.Load(); n > 0 {
				t.Errorf("it got %d requests", n)
			}
			h.awaitUpstreams(a, b)
		})
	}
}

func TestUpstreamOfAnotherServiceOnADeadOnesPortIsNeverServed(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds("--profile", "wan")
	a, b := h.upstream("--profile", "wan"), h.upstream("--profile", "wan")
	h.envoy("grpc")
	h.awaitUpstreams(a, b)
	load := h.load()
	b.Kill()
	h.awaitRemoval(b)
	other := mustFunc(h.Upstream(testContext(t, waitTimeout), b.Port, "--profile", "wan", "--service", "other"))(t)
	time.Sleep(3 * time.Second) // The other service must get no request for three probe intervals.
	for _, answer := range h.assertNoFailures(load) {
		if answer.ID() == other.ID {
			t.Fatal("an upstream of another service answered")
		}
	}
	h.awaitUpstreams(a)
}
