package failure

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

func TestReleaseDefaultCheckNoticesAFrozenProcess(t *testing.T) {
	harness.Parallel(t)
	// Each function starts an application with the check tcp, and returns its port and its process ID.
	for name, start := range map[string]func(*harness.Fleet) (port, pid int){
		"rollcall run": func(h *harness.Fleet) (int, int) {
			// A Go server has a long listen queue. Once that is full, any check would time out.
			dir, port := h.T.TempDir(), strconv.Itoa(harness.FreePort(h.T))
			harness.GoBuild(h.T, "e2e/testdata/release", dir)
			p := h.StartRollcall(dir, "run", "--service", h.Service, "--port", port, "--join", h.Addresses.Gossip,
				"--fleet", h.Pool, "--", "env", "LISTEN_IP=127.0.0.1", "PORT="+port, "./release", "1")
			h.Eventually("the application is served", harness.HasServed(h.API, h.Service, true))
			return must.Get(strconv.Atoi(port))(h.T), harness.ChildOf(h.T, p.PID())
		},
		"HTTP registration": func(h *harness.Fleet) (int, int) {
			app := h.AddUnregisteredApp()
			path := "/register/" + h.Service + "/" + localfleet.LoopbackAddr(app.Port)
			var renewals sync.WaitGroup
			h.T.Cleanup(renewals.Wait)
			renewals.Go(func() {
				periodic.Every(h.T.Context(), time.Second, func() {
					_, _, _ = h.API.Do(h.T.Context(), http.MethodPut, path, `{"health":"tcp"}`) // The next renewal makes up for an error.
				})
			})
			return app.Port, app.PID()
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			port, pid := start(h)
			h.AddUpstream()
			h.AwaitServedCount(h.Service, 2)
			time.Sleep(5 * time.Second) // The check must have seen a reaction, which no event marks.

			harness.Suspend(t, pid)
			frozenAt := time.Now()
			must.NoError(t, localfleet.Eventually(harness.ContextFor(t, 5*harness.Timeout), harness.HasServedCount(h.API, h.Service, 1)))
			if took := time.Since(frozenAt); took < 25*time.Second {
				t.Errorf("it left after %s, when it might have been only busy", took)
			}
			must.NoError(t, syscall.Kill(pid, syscall.SIGCONT))
			awaitEndpointState(h, netip.MustParseAddrPort(localfleet.LoopbackAddr(port)), "healthy", true)
		})
	}
}

func TestReleaseOnlyCopyThatIgnoresTheDefaultCheckStaysInService(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddUpstream() // Another endpoint answers, so the server is not isolated.
	app := h.AddUnregisteredApp()
	addr := localfleet.LoopbackAddr(app.Port)
	h.Eventually("the application is registered", func(ctx context.Context) error {
		_, _, _ = h.API.Do(ctx, http.MethodPut, "/register/alone/"+addr, `{"health":"tcp"}`) // The next line tells.
		return harness.HasServed(h.API, "alone", true)(ctx)
	})
	time.Sleep(5 * time.Second) // The check must have seen a reaction, which no event marks.

	harness.Suspend(t, app.PID())
	must.NoError(t, localfleet.Eventually(harness.ContextFor(t, 5*harness.Timeout), func(ctx context.Context) error {
		var why client.Why
		if err := h.API.Get(ctx, "/why/alone/"+addr, &why); err != nil || why.State == "healthy" {
			return fmt.Errorf("it is still healthy (%v)", err)
		}
		return nil
	}))
	must.NoError(t, harness.HasServed(h.API, "alone", true)(t.Context()))
}
