package upstream_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/upstream"
)

func TestGRPCServerIsRecognised(t *testing.T) {
	t.Parallel()
	o, ln := observe(t, gossip.Options{}), listen(t)
	server := grpc.NewServer()
	reg := register(t, ln, shop, o.seed())
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(server.Stop)
	m := o.await(t, reg.ID(), "alive without a probe", func(m fleet.Member) bool { return alive(m) && m.Probe.Kind == fleet.ProbeNone })
	if m.Protocol != fleet.ProtocolH2 || m.Endpoint.Health != fleet.Healthy {
		t.Errorf("the pool sees %+v", m)
	}
}

// An application that runs its own server must also answer the health checks.
func TestFailingSelfCheckIsLogged(t *testing.T) {
	t.Parallel()
	for name, answers := range map[string]bool{"with the handler": true, "without it": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ln, log, asked := listen(t), new(logBuffer), make(chan struct{}, 100)
			reg := register(t, ln, shop, upstream.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
			next := http.Handler(http.NotFoundHandler())
			if answers {
				next = reg.Handler(next)
			}
			server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				if got := req.UserAgent(); got != "rollcall-probe" {
					t.Errorf("the user agent is %q, want rollcall-probe", got)
				}
				asked <- struct{}{}
				next.ServeHTTP(w, req)
			})}
			go func() { _ = server.Serve(ln) }()
			t.Cleanup(func() { _ = server.Close() })
			warned := func() bool {
				return strings.Contains(log.String(), "fails the health check of EDS servers") && strings.Contains(log.String(), "GET /healthz: 404 Not Found")
			}
			receive(t, asked, "the request")
			if answers {
				if err := reg.Close(); err != nil || len(asked) > 0 || strings.Contains(log.String(), "health check") {
					t.Errorf("%v, %d more requests, and the log has\n%s", err, len(asked), log)
				}
				return
			}
			// The sleep paces a bounded poll.
			for deadline := time.Now().Add(patience); !warned(); time.Sleep(10 * time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatalf("the log has no warning about the health check:\n%s", log)
				}
			}
		})
	}
}
