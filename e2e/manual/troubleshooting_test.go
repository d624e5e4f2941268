package manual

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// exampleHost is the machine on which an exampleFleet runs.
const exampleHost = "10.0.0.5"

// exampleFleet is the fleet that the troubleshooting page describes: one EDS server, one Envoy, and three upstreams of
// myservice.
type exampleFleet struct {
	*lan.Machines
	eds, envoy *localfleet.Process
	upstreams  map[int]*localfleet.Process // By port.
}

// startExampleFleet returns once the Envoy has acknowledged all endpoints.
func startExampleFleet(t *testing.T) *exampleFleet {
	t.Helper()
	f := &exampleFleet{Machines: lan.New(t, exampleHost), upstreams: make(map[int]*localfleet.Process)}
	f.eds = f.StartOn(exampleHost, "rollcall eds")
	for port := 8081; port <= 8083; port++ {
		f.upstreams[port] = f.StartOn(exampleHost, fmt.Sprintf("rollcall upstream -p %d", port))
	}
	must.NoError(t, f.eds.Await(harness.Context(t), f.API(exampleHost).Ready))
	f.envoy = f.StartOn(exampleHost, "rollcall envoy run --dynamic")
	must.NoError(t, f.envoy.Await(harness.Context(t), func(ctx context.Context) error {
		hosts := f.StartOn(exampleHost, "rollcall hosts myservice")
		if err := hosts.Wait(ctx); err != nil {
			return err
		}
		if strings.Count(strings.Join(strings.Fields(hosts.Log()), " "), " yes 1/1 ") != len(f.upstreams) {
			return fmt.Errorf("not all endpoints are served and acknowledged:\n%s", hosts.Log())
		}
		return nil
	}))
	return f
}

func (f *exampleFleet) crashOneUpstream() { f.upstreams[8082].Kill() }

// freezeTwoUpstreams makes most of the service time out, which activates the guard.
func (f *exampleFleet) freezeTwoUpstreams() {
	must.NoError(f.T, f.upstreams[8082].Signal(syscall.SIGSTOP))
	must.NoError(f.T, f.upstreams[8083].Signal(syscall.SIGSTOP))
}

// freezeEnvoy first waits for the listeners and routes, which Envoy requests only after it has acknowledged the endpoints.
// It would otherwise stay behind on those too.
func (f *exampleFleet) freezeEnvoy() {
	harness.AwaitLog(f.T, f.envoy, "Envoy takes requests")
	harness.Eventually(f.T, func(ctx context.Context) error {
		var list client.FollowerList
		if err := f.API(exampleHost).Get(ctx, "/clients", &list); err != nil {
			return err
		}
		isBehind := func(r client.Received) bool { return !r.BehindSince.IsZero() }
		if len(list.Clients) != 1 || slices.ContainsFunc(list.Clients[0].Resources, isBehind) {
			return fmt.Errorf("the Envoy has not acknowledged everything: %+v", list.Clients)
		}
		return nil
	})
	pid := harness.ChildOf(f.T, f.envoy.PID())
	must.NoError(f.T, syscall.Kill(pid, syscall.SIGSTOP))
	f.T.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
}

// TestTroubleshootingPageShowsRealOutput causes the fault that each section describes, in a fleet of its own, and then
// runs the section's commands. Sections without a fault share a healthy fleet.
func TestTroubleshootingPageShowsRealOutput(t *testing.T) {
	harness.Parallel(t)
	faults := map[string]func(*exampleFleet){
		"Start here":                    (*exampleFleet).crashOneUpstream,
		"One Envoy behaves differently": (*exampleFleet).freezeEnvoy,
		"A new endpoint does not appear": func(f *exampleFleet) {
			f.StartOn(exampleHost, "rollcall upstream -p 8084 --protocol h2")
		},
	}
	scenarios := make(map[string][]pageStep)
	for _, step := range stepsOf(t, docs.TroubleshootingPage) {
		if strings.HasPrefix(step.command, "journalctl ") {
			continue // These need systemd, so TestReleaseErrorPageLeadsToTheReasonInTheJournal runs them.
		}
		name := step.section
		if faults[name] == nil {
			name = "No fault"
		}
		scenarios[name] = append(scenarios[name], step)
	}
	for section := range faults {
		if len(scenarios[section]) == 0 {
			t.Errorf("the page has no commands under the heading %q", section)
		}
	}
	for name, steps := range scenarios {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			f := startExampleFleet(t)
			if cause := faults[name]; cause != nil {
				cause(f)
			}
			for _, step := range steps {
				awaitStep(f.Machines, exampleHost, step)
			}
		})
	}
}
