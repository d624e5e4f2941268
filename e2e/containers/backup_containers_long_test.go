package containers

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// startPortServer starts an application that answers with the number of its port.
func startPortServer(m *lan.Machines, host string, port int) *localfleet.Upstream {
	m.T.Helper()
	dir := m.T.TempDir()
	must.NoError(m.T, os.WriteFile(filepath.Join(dir, "index.html"), []byte(strconv.Itoa(port)), 0o600))
	return &localfleet.Upstream{Process: m.StartOn(host, fmt.Sprintf("python3 -m http.server -d %s %d", dir, port)), Port: port}
}

func TestReleaseRestoreKeepsEachServiceOnItsOwnContainers(t *testing.T) {
	harness.Parallel(t)
	t.Run("the ports are unchanged", func(t *testing.T) { testRestoreWithContainers(t, false) })
	t.Run("the ports were swapped", func(t *testing.T) { testRestoreWithContainers(t, true) })
}

func testRestoreWithContainers(t *testing.T, swapPorts bool) {
	harness.Parallel(t)
	prereq.Program(t, "python3", "python3")
	harness.WithoutTwin(t, "the test is about what a restored server knows without a peer")
	const first, web, edge = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := lan.New(t, first, web, edge)
	server := j.StartFirstServer(first, "rollcall eds --ip "+first)
	j.Script(web, j.Script(first, "rollcall invite")+" --name web-1")
	j.Script(edge, j.Script(first, "rollcall invite --role envoy")+" --name edge-1")
	j.StartOn(edge, "rollcall envoy run --dynamic")
	engine := mixed.StartFakeEngine(t)
	agentCommand := "rollcall agent --containers " + engine.Socket
	agent := j.StartOn(web, agentCommand)

	clientOf := func(service string) *testfleet.Client {
		dial := j.Dialer(edge)
		client := testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, false, dial).WithHost(service)
		t.Cleanup(client.Close)
		return client
	}
	isFrom := func(app *localfleet.Upstream, a localfleet.Answer) bool {
		return a.Status == http.StatusOK && a.Body == strconv.Itoa(app.Port)
	}
	awaitAnswerFrom := func(service string, app *localfleet.Upstream) {
		t.Helper()
		client := clientOf(service)
		j.Eventually(func(ctx context.Context) error {
			if a := client.Get(ctx); !isFrom(app, a) {
				return fmt.Errorf("%s answers with %d %q (%v), want %d", service, a.Status, a.Body, a.Err, app.Port)
			}
			return nil
		})
	}
	apps := map[string]*localfleet.Upstream{"shop": startPortServer(j, web, 8081), "api": startPortServer(j, web, 8082)}
	deploy := func() (containers []string) {
		for service, app := range apps {
			containers = append(containers, engine.Add(service, app))
			awaitAnswerFrom(service, app)
		}
		return containers
	}
	containers := deploy()
	j.StopServer(server) // This saves the registrations, so the backup is sure to have them.
	j.RunBackupPageCommand(first, "rollcall backup")
	if swapPorts {
		server = j.StartOn(first, "rollcall eds")
		for _, id := range containers {
			engine.Remove(id)
		}
		apps["shop"], apps["api"] = apps["api"], apps["shop"]
		deploy()
		server.Kill()
		agent.Kill() // A running agent might fetch the new key before the restored server has settled.
	}

	loads := make(map[string]*localfleet.Load)
	for service := range apps {
		loads[service] = localfleet.StartLoad(t.Context(), clientOf(service), 5)
	}
	j.RunBackupPageCommand(first, "rollcall restore")
	server = j.StartOn(first, "rollcall eds")
	// An ordinary start protects an Envoy's endpoints for 30 s. The agent's machine stays away for longer.
	unprotected := time.After(35 * time.Second)
	j.AwaitOutput(first, "rollcall clients", edge)
	<-unprotected
	j.Script(web, "rollcall join")
	if swapPorts {
		j.StartOn(web, agentCommand)
	}
	harness.AwaitLog(t, server, "gossip has settled")
	added := startPortServer(j, web, 8083)
	engine.Add("added", added)
	awaitAnswerFrom("added", added) // The Envoy now uses what the restored server sends.

	for service, load := range loads {
		now := time.Now()
		must.Get(load.First(harness.Context(t), func(a localfleet.Answer) bool { return a.Sent.After(now) }))(t)
		answers := load.Stop()
		var wrong localfleet.Answers
		for _, a := range answers {
			if !isFrom(apps[service], a) {
				wrong = append(wrong, a)
			}
		}
		t.Logf("%s: %d of %d answers are wrong", service, len(wrong), len(answers))
		if len(wrong) > 0 {
			t.Errorf("the first wrong answer for %s is %+v, want one from port %d", service, wrong[0], apps[service].Port)
		}
	}
}
