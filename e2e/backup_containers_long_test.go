//go:build long

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// startPortServer starts an application that answers with the number of its port.
func (j joinHosts) startPortServer(host string, port int) *localfleet.Upstream {
	j.t.Helper()
	dir := j.t.TempDir()
	must(j.t, 0, os.WriteFile(filepath.Join(dir, "index.html"), []byte(strconv.Itoa(port)), 0o600))
	return &localfleet.Upstream{Process: j.startOn(host, fmt.Sprintf("python3 -m http.server -d %s %d", dir, port)), Port: port}
}

func TestLongRestoreKeepsEachServiceOnItsOwnContainers(t *testing.T) {
	t.Parallel()
	t.Run("the ports are unchanged", func(t *testing.T) { testRestoreWithContainers(t, false) })
	t.Run("the ports were swapped", func(t *testing.T) { testRestoreWithContainers(t, true) })
}

func testRestoreWithContainers(t *testing.T, swapPorts bool) {
	t.Parallel()
	prereq.Program(t, "python3", "python3")
	const first, web, edge = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := joinHosts{newReadmeHosts(t, first, web, edge)}
	server := j.startFirstServer(first, "rollcall eds --ip "+first)
	j.script(web, j.script(first, "rollcall invite")+" --name web-1")
	j.script(edge, j.script(first, "rollcall invite --role envoy")+" --name edge-1")
	j.startOn(edge, "rollcall envoy run --dynamic")
	engine := startFakeEngine(t)
	agentCommand := "rollcall agent --containers " + engine.socket
	agent := j.startOn(web, agentCommand)

	clientOf := func(service string) *localfleet.Client {
		dial := j.network.Dialer(j.index[edge])
		client := localfleet.NewClientVia(localfleet.DefaultAddresses().Listener, false, dial).WithHost(service)
		t.Cleanup(client.Close)
		return client
	}
	isFrom := func(app *localfleet.Upstream, a localfleet.Answer) bool {
		return a.Status == http.StatusOK && a.Body == strconv.Itoa(app.Port)
	}
	awaitAnswerFrom := func(service string, app *localfleet.Upstream) {
		t.Helper()
		client := clientOf(service)
		j.eventually(func(ctx context.Context) error {
			if a := client.Get(ctx); !isFrom(app, a) {
				return fmt.Errorf("%s answers with %d %q (%v), want %d", service, a.Status, a.Body, a.Err, app.Port)
			}
			return nil
		})
	}
	apps := map[string]*localfleet.Upstream{"shop": j.startPortServer(web, 8081), "api": j.startPortServer(web, 8082)}
	deploy := func() (containers []string) {
		for service, app := range apps {
			containers = append(containers, engine.add(service, app))
			awaitAnswerFrom(service, app)
		}
		return containers
	}
	containers := deploy()
	j.stopServer(server) // This saves the registrations, so the backup is sure to have them.
	j.runBackupPageCommand(first, "rollcall backup")
	if swapPorts {
		server = j.startOn(first, "rollcall eds")
		for _, id := range containers {
			engine.remove(id)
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
	j.runBackupPageCommand(first, "rollcall restore")
	server = j.startOn(first, "rollcall eds")
	// An ordinary start protects an Envoy's endpoints for 30 s. The agent's machine stays away for longer.
	unprotected := time.After(35 * time.Second)
	j.awaitOutput(first, "rollcall clients", edge)
	<-unprotected
	j.script(web, "rollcall join")
	if swapPorts {
		j.startOn(web, agentCommand)
	}
	awaitLog(t, server, "gossip has settled")
	added := j.startPortServer(web, 8083)
	engine.add("added", added)
	awaitAnswerFrom("added", added) // The Envoy now uses what the restored server sends.

	for service, load := range loads {
		now := time.Now()
		mustFunc(load.First(testContext(t, waitTimeout), func(a localfleet.Answer) bool { return a.Sent.After(now) }))(t)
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
