package e2e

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

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func (h *harness) singleApp(pause float64) faults.SerialApp {
	h.t.Helper()
	return mustFunc(faults.NewSerialApp(h.t.TempDir(), "python", pause))(h.t)
}

// under runs it with `rollcall run`.
func (h *harness) under(s faults.SerialApp, flags ...string) *localfleet.Process {
	h.t.Helper()
	p := mustFunc(s.Run(h.Fleet, flags...))(h.t)
	h.t.Cleanup(func() {
		p.Kill()
		if h.t.Failed() {
			h.t.Log(p.Log())
		}
	})
	return p
}

// secondEDS starts another EDS server in the pool, and waits until it serves the service with one
// endpoint.
func (h *harness) secondEDS() *localfleet.API {
	h.t.Helper()
	at := mustFunc(localfleet.FreeAddresses())(h.t)
	mustFunc(h.StartEDSAt(at, "--join", h.Addresses.Gossip))(h.t)
	api := localfleet.NewAPI(at.HTTP)
	h.eventually("the second EDS server serves the program", func(ctx context.Context) error {
		return checkServesOne(ctx, api)
	})
	return api
}

// checkServesOne returns nil when the EDS server serves the service from one endpoint.
func checkServesOne(ctx context.Context, api *localfleet.API) error {
	s, err := api.Service(ctx, "myservice")
	if err == nil && (len(s.Hosts) != 1 || !s.Hosts[0].Served) {
		err = fmt.Errorf("its hosts are %+v", s.Hosts)
	}
	return err
}

// latencies returns the median of n requests to each port, in turns and each on a new connection,
// so that all ports have the same machine.
func latencies(t *testing.T, n int, ports ...int) []time.Duration {
	t.Helper()
	took := make([][]time.Duration, len(ports))
	for range n {
		for i, port := range ports {
			a := localfleet.NewClient(localfleet.LoopbackAddr(port), false).Get(t.Context())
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
	t.Parallel()
	h := newHarness(t)
	h.eds()
	app := h.singleApp(0)
	h.under(app)
	h.secondEDS()
	alone := h.singleApp(0)
	t.Cleanup(mustFunc(alone.Start())(t).Kill)
	must(t, 0, alone.AwaitReady(testContext(t, waitTimeout)))
	// A connection that waits for its check would hold up every request behind it.
	if took := latencies(t, 200, app.Port, alone.Port); took[0] > 5*took[1] {
		t.Errorf("a request takes %v (median) with two EDS servers, %v without", took[0], took[1])
	}
	// Only the wrapper checks the program, once a second.
	before, began := mustFunc(app.HealthCheckCount())(t), time.Now()
	h.eventually("five more checks", func(context.Context) error {
		if n := mustFunc(app.HealthCheckCount())(t) - before; n < 5 {
			return fmt.Errorf("%d checks", n)
		}
		return nil
	})
	if took := time.Since(began); took < 3*time.Second {
		t.Errorf("5 checks in %v with an interval of 1 s", took)
	}
	h.envoy("grpc") // only now, since it keeps a connection
	h.awaitStatus(200, "python")
}

// The wrapper, the program, or both are killed. The dead program is removed from service because
// the wrapper reports it, or because the wrapper's stream ends.
func TestAProgramOrItsWrapperThatIsKilledIsOutAtOnce(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		kill  func(wrapper *localfleet.Process, program int) error
		cause string // A regular expression. Gossip would give another cause, seconds later.
	}{
		// The exit code travels separately from the health, so it may arrive before or after the removal.
		"program": {func(_ *localfleet.Process, program int) error { return syscall.Kill(program, syscall.SIGKILL) }, "it reports that it is unhealthy|exited with code 137"},
		"wrapper": {func(wrapper *localfleet.Process, _ int) error { wrapper.Kill(); return nil }, "its ports refuse connections"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			eds := h.eds()
			h.envoy("grpc")
			app := h.singleApp(0)
			p := h.under(app, "--restart", "on-failure")
			h.awaitStatus(200, "python")
			killed := time.Now()
			must(t, 0, tt.kill(p, mustFunc(app.PID())(t)))
			h.eventually("Envoy removes it", func(ctx context.Context) error { // it may be back by now
				if n, err := h.Admin.MembershipChanges(ctx, "service_backend"); err != nil || n < 2 {
					return fmt.Errorf("its hosts changed %d times: %v", n, err)
				}
				return nil
			})
			t.Logf("out after %v", time.Since(killed).Round(time.Millisecond))
			removal := regexp.MustCompile("endpoint removed.*(" + tt.cause + ")")
			h.eventually("the removal is logged with its cause", func(context.Context) error {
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
	t.Parallel()
	h := newHarness(t)
	h.eds()
	app := h.singleApp(0)
	h.under(app)
	api := localfleet.NewAPI(h.Addresses.HTTP)
	h.eventually("the program is served", func(ctx context.Context) error { return checkServesOne(ctx, api) })
	pid := mustFunc(app.PID())(t)
	must(t, 0, syscall.Kill(pid, syscall.SIGSTOP))
	is := func(state string, served bool) {
		h.eventually(fmt.Sprintf("the program is %s, served: %v", state, served), func(ctx context.Context) error {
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
	h.under(h.singleApp(0))
	is("hanging", false)
	must(t, 0, syscall.Kill(pid, syscall.SIGCONT))
	is("healthy", true)
}

// The health page takes two seconds, and its operator has configured that. The registrar and both
// EDS servers check it in turns, so that the program has time for its requests.
func TestARegisteredProgramIsCheckedAsItsOperatorSays(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	app := h.singleApp(2)
	t.Cleanup(mustFunc(app.Start())(t).Kill)
	h.command(app.Dir, "register", "--service", "myservice", "--address", localfleet.LoopbackAddr(app.Port), "--health", "/health",
		"--health-interval", "1s", "--health-timeout", "5s", "--join", h.Addresses.Gossip, "--fleet", h.Pool)
	first := localfleet.NewAPI(h.Addresses.HTTP)
	h.eventually("the program is served", func(ctx context.Context) error { return checkServesOne(ctx, first) })
	second := h.secondEDS()
	before, began, unused := mustFunc(app.HealthCheckCount())(t), time.Now(), 0
	// The application must stay in service for 20 s, during which its connections are sampled.
	for ; time.Since(began) < 20*time.Second; time.Sleep(250 * time.Millisecond) {
		if mustFunc(connectionsTo(app.Port))(t) == 0 {
			unused++
		}
		for name, api := range map[string]*localfleet.API{"first": first, "second": second} {
			if err := checkServesOne(t.Context(), api); err != nil {
				t.Fatalf("out of service at the %s EDS server: %v", name, err)
			}
		}
	}
	watched := time.Since(began)
	if n := mustFunc(app.HealthCheckCount())(t) - before; n < 3 || n > 1+int(watched/(3*time.Second)) {
		t.Errorf("%d checks of two seconds each in %v", n, watched)
	}
	if unused == 0 {
		t.Error("there was a connection to the program all the time")
	}
}

// connectionsTo counts the open connections to a port of this machine.
func connectionsTo(port int) (n int, err error) {
	b, err := os.ReadFile("/proc/net/tcp")
	const established = "01"
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 3 && strings.HasSuffix(f[2], fmt.Sprintf(":%04X", port)) && f[3] == established {
			n++
		}
	}
	return n, err
}
