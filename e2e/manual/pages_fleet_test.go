package manual

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	guardSection    = docs.FailuresPage + "#The guard"
	outlierSection  = docs.FailuresPage + "#Outlier detection"
	versionsHeading = "Choose a version per request"
)

// balancingSections are the sections of the page about balancing that need only one machine.
var balancingSections = []string{
	docs.BalancingPage + "#Prefer nearby endpoints",
	docs.BalancingPage + "#Warm up new endpoints",
	docs.BalancingPage + "#Choose a balancing policy",
}

func TestFailuresPageCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	by := withSections(t, nil, "TestFailuresPageListsAndReleasesAGuard", guardSection)
	by = withSections(t, by, "TestPagesRunOnOneMachine", outlierSection)
	docs.AssertCovered(t, docs.FailuresPage, docs.Commands(t, docs.FailuresPage), by)
}

// TestPagesRunOnOneMachine runs all commands of these pages or sections in order, each case on a machine of its own.
func TestPagesRunOnOneMachine(t *testing.T) {
	harness.Parallel(t)
	for name, tt := range map[string]struct{ before, pages []string }{
		"balancing": {[]string{"rollcall upstream -p 8082 --service payments"}, balancingSections},
		"outliers and versions": {
			[]string{
				"rollcall eds", "rollcall upstream -p 8082 --service payments --tag version=1",
				"rollcall upstream -p 8083 --service payments --tag version=2",
				"rollcall split payments version=2:5% version=1:95% --reason canary",
			},
			[]string{outlierSection, docs.ReleasesPage + "#" + versionsHeading},
		},
		"large services": {
			[]string{"rollcall eds", "rollcall upstream --service payments"},
			[]string{docs.OwnEnvoyPage + "#Large services"},
		},
		"consul": {nil, []string{docs.ConsulPage}},
		"dns":    {nil, []string{docs.DNSPage}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			var steps []pageStep
			for _, page := range tt.pages {
				steps = append(steps, stepsOf(t, page)...)
			}
			const host = "10.0.0.5"
			m := lan.New(t, host)
			must.NoError(t, harness.Terminal(t, m.Home, "sh -c 'umask 077; rollcall keygen gossip >gossip.key'").Wait(harness.Context(t)))
			running := make(map[string]*localfleet.Process)
			for _, line := range tt.before {
				typeCommand(m, host, line, running)
			}
			for _, step := range steps {
				if step.output != nil {
					awaitStep(m, host, step)
				} else {
					typeCommand(m, host, step.command, running)
				}
			}
		})
	}
}

// TestFailuresPageListsAndReleasesAGuard runs the commands of the section while a guard is active.
func TestFailuresPageListsAndReleasesAGuard(t *testing.T) {
	harness.Parallel(t)
	steps := stepsOf(t, guardSection)
	f := startExampleFleet(t)
	f.freezeTwoUpstreams()
	for _, step := range steps {
		awaitStep(f.Machines, exampleHost, step)
	}
}

// typeCommand runs a command of a page. A new EDS server or Envoy replaces the running one, which has the same ports.
func typeCommand(m *lan.Machines, host, line string, running map[string]*localfleet.Process) {
	m.T.Helper()
	for _, program := range []string{"rollcall eds", "rollcall envoy run"} {
		if !strings.HasPrefix(line, program) {
			continue
		}
		if p := running[program]; p != nil {
			must.NoError(m.T, p.Stop(harness.Context(m.T)))
		}
		ready := m.API(host).Ready
		if program == "rollcall envoy run" {
			ready = testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, m.Dialer(host)).Ready
		}
		running[program] = m.StartOn(host, line)
		must.NoError(m.T, running[program].Await(harness.Context(m.T), ready))
		return
	}
	switch program, args, _ := strings.Cut(line, " "); {
	case strings.HasPrefix(line, "rollcall upstream"):
		m.StartOn(host, line)
		return
	case strings.HasPrefix(line, "rollcall agent"):
		line += " --check"
	case program == "curl":
		line = "curl --silent --show-error --fail --max-time 5 " + args
	case program == "dig":
		line = `sh -c "` + line + ` | grep 'ANSWER SECTION'"`
	}
	err := localfleet.Eventually(harness.Context(m.T), func(ctx context.Context) error { // what it is about may have started just before
		p := m.StartOn(host, line)
		if err := p.Wait(ctx); err != nil {
			return fmt.Errorf("%w: %s", err, p.Log())
		}
		docs.AssertNoWarning(m.T, line, p.Log())
		return nil
	})
	if err != nil {
		m.T.Fatalf("%s: %v", line, err)
	}
}
