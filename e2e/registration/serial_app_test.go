package registration

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func singleApp(h *harness.Fleet, pause float64) scenarios.SerialApp {
	h.T.Helper()
	return must.Get(scenarios.NewSerialApp(h.T.TempDir(), "python", pause))(h.T)
}

// runUnderRollcall runs it with `rollcall run`.
func runUnderRollcall(h *harness.Fleet, s scenarios.SerialApp, flags ...string) *localfleet.Process {
	h.T.Helper()
	p := must.Get(s.Run(h.Local, flags...))(h.T)
	h.T.Cleanup(func() {
		p.Kill()
		if h.T.Failed() {
			h.T.Log(p.Log())
		}
	})
	return p
}

// latencies returns the median of n requests to each port, in turns and each on a new connection,
// so that all ports have the same machine.
func latencies(t *testing.T, n int, ports ...int) []time.Duration {
	t.Helper()
	took := make([][]time.Duration, len(ports))
	for range n {
		for i, port := range ports {
			a := testfleet.NewClient(localfleet.LoopbackAddr(port), false).Get(t.Context())
			if a.Err != nil || a.Status != 200 {
				t.Fatalf("status %d: %v", a.Status, a.Err)
			}
			took[i] = append(took[i], a.Received.Sub(a.Sent))
		}
	}
	medians := make([]time.Duration, len(ports))
	for i := range took {
		slices.Sort(took[i])
		medians[i] = took[i][n/2]
	}
	return medians
}

func TestAProgramThatServesOneConnectionAtATimeKeepsItsLatency(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	app := singleApp(h, 0)
	runUnderRollcall(h, app)
	h.AddSecondEDS()
	alone := singleApp(h, 0)
	t.Cleanup(must.Get(alone.Start())(t).Kill)
	must.NoError(t, alone.AwaitReady(harness.Context(t)))
	// A connection that waits for its check would hold up every request behind it.
	if took := latencies(t, 200, app.Port, alone.Port); took[0] > 5*took[1] {
		t.Errorf("a request takes %v (median) with two EDS servers, %v without", took[0], took[1])
	}
	// Only the wrapper checks the program, once a second.
	before, began := must.Get(app.HealthCheckCount())(t), time.Now()
	h.Eventually("five more checks", func(context.Context) error {
		if n := must.Get(app.HealthCheckCount())(t) - before; n < 5 {
			return fmt.Errorf("%d checks", n)
		}
		return nil
	})
	if took := time.Since(began); took < 3*time.Second {
		t.Errorf("5 checks in %v with an interval of 1 s", took)
	}
	h.AddEnvoy("grpc") // only now, since it keeps a connection
	h.AwaitResponse(200, "python")
}

// The wrapper, the program, or both are killed. The dead program is removed from service because
// the wrapper reports it, or because the wrapper's stream ends.
func TestAProgramOrItsWrapperThatIsKilledIsOutAtOnce(t *testing.T) {
	harness.Parallel(t)
	for name, tt := range map[string]struct {
		kill  func(wrapper *localfleet.Process, program int) error
		cause string // A regular expression. Gossip would give another cause, seconds later.
	}{
		// The exit code travels separately from the health, so it may arrive before or after the removal.
		"program": {func(_ *localfleet.Process, program int) error { return syscall.Kill(program, syscall.SIGKILL) }, "it reports that it is unhealthy|exited with code 137"},
		"wrapper": {func(wrapper *localfleet.Process, _ int) error { wrapper.Kill(); return nil }, "its ports refuse connections"},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			eds := h.AddEDS()
			h.AddEnvoy("grpc")
			app := singleApp(h, 0)
			p := runUnderRollcall(h, app, "--restart", "on-failure")
			h.AwaitResponse(200, "python")
			killed := time.Now()
			must.NoError(t, tt.kill(p, must.Get(app.PID())(t)))
			h.Eventually("Envoy removes it", func(ctx context.Context) error { // it may be back by now
				if n, err := h.Admin.MembershipChanges(ctx, "service_backend"); err != nil || n < 2 {
					return fmt.Errorf("its hosts changed %d times: %v", n, err)
				}
				return nil
			})
			t.Logf("out after %v", time.Since(killed).Round(time.Millisecond))
			removal := regexp.MustCompile("endpoint removed.*(" + tt.cause + ")")
			h.Eventually("the removal is logged with its cause", func(context.Context) error {
				if !removal.MatchString(eds.Log()) {
					return fmt.Errorf("no line matches %s", removal)
				}
				return nil
			})
		})
	}
}

// A program that is stopped looks like one on a machine that is busy: it stays in service for as
// long as no other one answers.
func TestTheOnlyProgramOfAServiceStaysInServiceWhileItHangs(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	app := singleApp(h, 0)
	runUnderRollcall(h, app)
	api := localfleet.NewAPI(h.Addresses.HTTP)
	h.Eventually("the program is served", harness.HasServed(api, "myservice", true))
	pid := must.Get(app.PID())(t)
	must.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
	is := func(state string, served bool) {
		h.Eventually(fmt.Sprintf("the program is %s, served: %v", state, served), func(ctx context.Context) error {
			s, err := api.Service(ctx, "myservice")
			for _, host := range s.Hosts {
				if host.Port == app.Port && host.State == state && host.Served == served {
					return nil
				}
			}
			return fmt.Errorf("its hosts are %+v: %w", s.Hosts, err)
		})
	}
	is("contradicted", true)
	runUnderRollcall(h, singleApp(h, 0))
	is("hanging", false)
	must.NoError(t, syscall.Kill(pid, syscall.SIGCONT))
	is("healthy", true)
}

// The health page takes two seconds, and its operator has configured that. The registrar and both
// EDS servers check it in turns, so that the program has time for its requests.
func TestARegisteredProgramIsCheckedAsItsOperatorSays(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	app := singleApp(h, 2)
	t.Cleanup(must.Get(app.Start())(t).Kill)
	h.StartRollcall(app.Dir, "register", "--service", "myservice", "--address", localfleet.LoopbackAddr(app.Port), "--health", "/health",
		"--health-interval", "1s", "--health-timeout", "5s", "--join", h.Addresses.Gossip, "--fleet", h.Pool)
	first := localfleet.NewAPI(h.Addresses.HTTP)
	h.Eventually("the program is served", harness.HasServed(first, "myservice", true))
	second := h.AddSecondEDS()
	before, began, unused := must.Get(app.HealthCheckCount())(t), time.Now(), 0
	// The application must stay in service for 20 s, during which its connections are sampled.
	for ; time.Since(began) < 20*time.Second; time.Sleep(250 * time.Millisecond) {
		if must.Get(connectionsTo(app.Port))(t) == 0 {
			unused++
		}
		for name, api := range map[string]*localfleet.API{"first": first, "second": second} {
			if err := harness.HasServed(api, "myservice", true)(t.Context()); err != nil {
				t.Fatalf("out of service at the %s EDS server: %v", name, err)
			}
		}
	}
	watched := time.Since(began)
	if n := must.Get(app.HealthCheckCount())(t) - before; n < 3 || n > 1+int(watched/(3*time.Second)) {
		t.Errorf("%d checks of two seconds each in %v", n, watched)
	}
	if unused == 0 {
		t.Error("there was a connection to the program all the time")
	}
}

// connectionsTo counts the open connections to a port of this machine.
func connectionsTo(port int) (n int, err error) {
	// /proc/net describes the main thread, which netns.Net.Within may have left in another test's network namespace.
	b, err := os.ReadFile("/proc/thread-self/net/tcp")
	const established = "01"
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 3 && strings.HasSuffix(f[2], fmt.Sprintf(":%04X", port)) && f[3] == established {
			n++
		}
	}
	return n, err
}
