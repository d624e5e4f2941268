package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// TestPagesRunOnOneMachine runs all commands of these pages, each page in its order on a machine of its own.
func TestPagesRunOnOneMachine(t *testing.T) {
	t.Parallel()
	for page, before := range map[string][]string{
		"docs/traffic.md": {"rollcall upstream -p 8082 --service payments"},
		"docs/reference/traffic.md": {
			"rollcall eds", "rollcall upstream -p 8082 --service payments --tag version=1",
			"rollcall upstream -p 8083 --service payments --tag version=2",
		},
		"docs/reference/consul.md": nil,
		"docs/xds.md":              {"rollcall eds", "rollcall upstream --service payments"},
		"docs/dns.md":              nil,
		"docs/consul.md":           nil,
	} {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			steps := stepsOf(t, page)
			if len(steps) == 0 {
				t.Fatal("it has no commands")
			}
			const host = "10.0.0.5"
			m := newReadmeHosts(t, host)
			must(t, 0, terminal(t, m.home, "sh -c 'umask 077; rollcall keygen gossip >gossip.key'").Wait(testContext(t, waitTimeout)))
			running := make(map[string]*localfleet.Process)
			for _, line := range before {
				m.typeCommand(host, line, running)
			}
			for _, step := range steps {
				if step.output != nil {
					m.awaitStep(host, step)
				} else {
					m.typeCommand(host, step.command, running)
				}
			}
		})
	}
}

// TestFailurePageListsAndReleasesAGuard runs the commands of the page while a guard is active.
func TestFailurePageListsAndReleasesAGuard(t *testing.T) {
	t.Parallel()
	steps := stepsOf(t, "docs/failure.md")
	if len(steps) == 0 {
		t.Fatal("the page has no commands")
	}
	f := startExampleFleet(t)
	f.freezeTwoUpstreams()
	for _, step := range steps {
		f.awaitStep(exampleHost, step)
	}
}

// typeCommand runs a command of a page. A new EDS server or Envoy replaces the running one, because they use the same ports.
func (m *readmeHosts) typeCommand(host, line string, running map[string]*localfleet.Process) {
	m.t.Helper()
	for _, program := range []string{"rollcall eds", "rollcall envoy run"} {
		if !strings.HasPrefix(line, program) {
			continue
		}
		if p := running[program]; p != nil {
			must(m.t, 0, p.Stop(testContext(m.t, waitTimeout)))
		}
		ready := m.api(host).Ready
		if program == "rollcall envoy run" {
			ready = localfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, m.network.Dialer(m.index[host])).Ready
		}
		running[program] = m.startOn(host, line)
		must(m.t, 0, running[program].Await(testContext(m.t, waitTimeout), ready))
		return
	}
	switch program, args, _ := strings.Cut(line, " "); {
	case strings.HasPrefix(line, "rollcall upstream"):
		m.startOn(host, line)
		return
	case strings.HasPrefix(line, "rollcall agent"):
		line += " --check"
	case program == "curl":
		line = "curl --silent --show-error --fail --max-time 5 " + args
	case program == "dig":
		line = `sh -c "` + line + ` | grep 'ANSWER SECTION'"`
	}
	err := localfleet.Eventually(testContext(m.t, waitTimeout), func(ctx context.Context) error { // what it is about may have started just before
		p := m.startOn(host, line)
		if err := p.Wait(ctx); err != nil {
			return fmt.Errorf("%w: %s", err, p.Log())
		}
		return nil
	})
	if err != nil {
		m.t.Fatalf("%s: %v", line, err)
	}
}
