package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// awaitFinding waits until the EDS server's status has, or no longer has, a problem or note of the given kind and name.
func awaitFinding(t *testing.T, api *localfleet.API, kind, name string, present bool) {
	t.Helper()
	must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), func(ctx context.Context) error {
		var status client.Status
		if err := api.Get(ctx, "/status", &status); err != nil {
			return err
		}
		all := slices.Concat(status.Problems, status.Notes)
		if slices.ContainsFunc(all, func(f client.Finding) bool { return f.Kind == kind && f.Name == name }) != present {
			return fmt.Errorf("want %s %s among the findings: %t, have %+v", kind, name, present, all)
		}
		return nil
	}))
}

func TestStatusReportsADrainedMachineThatIsBackUnderAnotherName(t *testing.T) {
	t.Parallel()
	f := newMixedFleet(t, binary)
	engine := startFakeEngine(t)
	startAgent := func(name string) *localfleet.Process {
		return terminal(t, t.TempDir(), fmt.Sprintf("rollcall agent --joined none --join %s --fleet %s --gossip 127.0.0.1:0 "+
			"--name %s --containers %s", f.Addresses.Gossip, f.Pool, name, engine.socket))
	}
	engine.add(f.Service, f.startApplication())
	agent := startAgent("web-1")
	awaitLog(t, agent, "msg=served")
	operate := func(command string) {
		p := terminal(t, t.TempDir(), "rollcall "+command+" --joined none --server "+f.Addresses.HTTP)
		if err := p.Wait(testContext(t, waitTimeout)); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, p.Log())
		}
	}
	operate("drain --machine web-1 --yes")
	must(t, 0, agent.Stop(testContext(t, waitTimeout)))
	startAgent("web-1.example.org")
	awaitFinding(t, f.api[0], "drain_missed", "web-1", true)
	operate("drain --machine web-1.example.org --yes")
	awaitFinding(t, f.api[0], "drain_missed", "web-1", false)
}

func TestStatusWarnsOfTwoMachinesWithOneName(t *testing.T) {
	t.Parallel()
	m := newReadmeHosts(t, "10.0.0.5", "10.0.0.7", "10.0.0.8")
	m.startOn("10.0.0.5", "rollcall eds --insecure --gossip 10.0.0.5:7946")
	const agent = "rollcall agent --insecure --join 10.0.0.5 --containers none --name localhost"
	m.startOn("10.0.0.7", agent)
	second := m.startOn("10.0.0.8", agent)
	awaitFinding(t, m.api("10.0.0.5"), "same_name", "localhost", true)
	must(t, 0, second.Stop(testContext(t, waitTimeout)))
	awaitFinding(t, m.api("10.0.0.5"), "same_name", "localhost", false)
}

// Whichever of the two is older, the agent's answers let a current `rollcall replace` or `rollcall stop` go ahead.
func TestControlRequestsWorkWithAnAgentAndAServerOfTwoVersions(t *testing.T) {
	t.Parallel()
	inBothOrders(t, func(t *testing.T, server, agentVersion string) {
		f := newMixedFleet(t, server)
		agent := f.startAgent(agentVersion)
		id := agent.engine.add(f.Service, f.startApplication())
		f.eventually("the container is served", func(ctx context.Context) error {
			var service client.Service
			if err := f.api[0].Get(ctx, "/edsservice/"+f.Service, &service); err != nil || service.Served == 1 {
				return err
			}
			return fmt.Errorf("the service is %+v", service)
		})
		if agentVersion == binary {
			want := `{"clients":0}`
			if server == mustFunc(previousRelease())(t) {
				want = `{"clients":-1}` // A 0.2.0 server does not count clients, and the agent does without.
			}
			f.eventually("the agent reports the server's count of clients", func(ctx context.Context) error {
				status, err := agent.control.Expect(ctx, http.StatusOK, http.MethodGet, "/containers/"+id, "")
				if err == nil && strings.TrimSpace(status) != want {
					err = fmt.Errorf("the status is %s", status)
				}
				return err
			})
		}
		progress := f.call(agent.control, http.MethodPost, "/drain/"+id+"?wait=1m&ends=10s&start=1s&force=true", "")
		if !strings.HasSuffix(strings.TrimSpace(progress), `{"done":true}`) {
			t.Errorf("the drain did not complete: %s", progress)
		}
	})
}
