package failure

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// takeOver serves at a killed upstream's port, as an unrelated program would, and counts the
// requests for / that it gets.
func takeOver(t *testing.T, port int) *atomic.Int32 {
	t.Helper()
	var lc net.ListenConfig
	var ln net.Listener
	err := localfleet.Eventually(harness.Context(t), func(ctx context.Context) (err error) {
		ln, err = lc.Listen(ctx, "tcp", localfleet.LoopbackAddr(port))
		return err
	})
	must.NoError(t, err)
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
	harness.Parallel(t)
	for _, profile := range []string{"lan", "wan"} {
		t.Run(profile, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS("--profile", profile)
			a, b, c := h.AddUpstream("--profile", profile), h.AddUpstream("--profile", profile), h.AddUpstream("--profile", profile)
			h.AddEnvoy("grpc")
			h.AwaitUpstreams(a, b, c)
			load := h.StartLoad()
			c.Kill()
			h.AwaitRemoval(c) // this takes milliseconds; it must not be added again
			requests := takeOver(t, c.Port)
			time.Sleep(5 * time.Second) // The program must get no request for five probe intervals.
			if profile == "lan" {       // With the wan profile, gossip takes much longer to notice the death.
				h.AwaitDepartedMember()
			}
			h.AssertNoFailures(load)
			if n := requests.Load(); n > 0 {
				t.Errorf("it got %d requests", n)
			}
			h.AwaitUpstreams(a, b)
		})
	}
}

func TestUpstreamOfAnotherServiceOnADeadOnesPortIsNeverServed(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--profile", "wan")
	a, b := h.AddUpstream("--profile", "wan"), h.AddUpstream("--profile", "wan")
	h.AddEnvoy("grpc")
	h.AwaitUpstreams(a, b)
	load := h.StartLoad()
	b.Kill()
	h.AwaitRemoval(b)
	other := must.Get(h.Upstream(harness.Context(t), b.Port, "--profile", "wan", "--service", "other"))(t)
	time.Sleep(3 * time.Second) // The other service must get no request for three probe intervals.
	for _, answer := range h.AssertNoFailures(load) {
		if answer.ID() == other.ID {
			t.Fatal("an upstream of another service answered")
		}
	}
	h.AwaitUpstreams(a)
}
