package draining

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

// keepAliveApp is an application that never closes a connection by itself.
type keepAliveApp struct {
	addr     string
	requests atomic.Int32
}

func startKeepAliveApp(t *testing.T) *keepAliveApp {
	app := new(keepAliveApp)
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { app.requests.Add(1) }))
	t.Cleanup(srv.Close)
	app.addr = srv.Listener.Addr().String()
	return app
}

// connect opens a connection that no Envoy knows of, as a monitoring system would.
func (app *keepAliveApp) connect(t *testing.T) net.Conn {
	conn := must.Get(net.Dial("tcp", app.addr))(t)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// The test's idle connection imitates a lagging worker thread, because load reports show neither of them.
func TestStopWaitsASecondForAnOpenConnectionAndThenSucceeds(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddDynamicEnvoy(envoy.DeltaADS, "--eds", p.At[1].XDS)
	p.AddUpstream()
	awaitReportsAtConnectedServer(p, "Envoy's start")
	time.Sleep(3 * time.Second) // Load reports are conclusive only for an endpoint that is 2 s younger than its cluster.

	for way, register := range map[string]func(*keepAliveApp) (stop func()){
		"rollcall register": func(app *keepAliveApp) func() {
			registrar := registerAddress(p.Fleet, app.addr)
			return func() {
				must.NoError(t, registrar.Signal(syscall.SIGTERM))
				if log := harness.AwaitExit(t, registrar, 0); strings.Contains(log, "drain incomplete") {
					t.Errorf("the drain was not confirmed:\n%s", log)
				}
			}
		},
		"HTTP registration": func(app *keepAliveApp) func() {
			path := fmt.Sprintf("/register/%s/%s", p.Service, app.addr)
			must.Get(p.APIs[0].Expect(harness.Context(t), http.StatusOK, http.MethodPut, path, ""))(t)
			return func() {
				answer := must.Get(p.APIs[0].Expect(harness.Context(t), http.StatusOK, http.MethodDelete, path+"?wait=acked", ""))(t)
				harness.AssertContains(t, answer, `{"acked":true}`)
			}
		},
	} {
		app := startKeepAliveApp(t)
		stop := register(app)
		p.Eventually("the application gets a request", func(ctx context.Context) error {
			if err := p.Client.WithHost(p.Service).Get(ctx).Failure(); err != nil || app.requests.Load() > 0 {
				return err
			}
			return errors.New("only the upstream has answered")
		})
		app.connect(t)
		began := time.Now()
		stop()
		if took := time.Since(began); took < draintime.CloseTimeout {
			t.Errorf("with %s, the stop ended after %s although a connection was open", way, took)
		}
	}
}

// Load reports are inconclusive for an application that is older than the Envoy.
func TestDrainTimeoutGivesTheAddressOfAConnectionThatMayBeAnotherPrograms(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	app := startKeepAliveApp(t)
	registrar := registerAddress(h, app.addr, "--drain-timeout", "8s")
	h.AwaitServedCount(h.Service, 1)
	h.AddDynamicEnvoy(envoy.DeltaADS)
	h.AwaitMetric(fmt.Sprintf("rollcall_load_reporters{service=%q}", h.Service), 1)
	conn := app.connect(t)
	must.NoError(t, registrar.Signal(syscall.SIGTERM))
	harness.AssertContains(t, harness.AwaitExit(t, registrar, 0), "drain incomplete", conn.LocalAddr().String(), "another program")
}
