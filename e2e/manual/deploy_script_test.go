package manual

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	deployScriptPath = "examples/deploy/restart-endpoints.sh"
	deployCommand    = "./restart-endpoints.sh shop 10.0.0.7:9000 10.0.0.8:9000"
)

// restartHook stands in for the reader's ./restart. It leaves the work to the test, which owns the processes.
const restartHook = `#!/bin/sh
touch "requested-$1"
until [ -e "stopped-$1" ]; do sleep 0.05; done
`

// deployScript is a run of the script in examples/deploy.
type deployScript struct {
	*localfleet.Process
	t   *testing.T
	dir string
}

// startDeployScript changes only the API's address, and the time that the script allows for requests in flight.
func startDeployScript(h *harness.Fleet, addresses ...string) deployScript {
	t, dir := h.T, h.T.TempDir()
	script := string(harness.ReadFile(t, deployScriptPath))
	mode := must.Get(os.Stat(deployScriptPath))(t).Mode()
	script = strings.NewReplacer("localhost:8080", h.Addresses.HTTP, "sleep 10 ", "sleep 1 ").Replace(script)
	must.NoError(t, os.WriteFile(filepath.Join(dir, filepath.Base(deployScriptPath)), []byte(script), mode))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "restart"), []byte(restartHook), 0o700))
	command := strings.Replace(docs.Command(t, docs.DeployExample, deployCommand),
		"shop 10.0.0.7:9000 10.0.0.8:9000", h.Service+" "+strings.Join(addresses, " "), 1)
	return deployScript{harness.Terminal(t, dir, command), t, dir}
}

// stopOnRequest waits until the script restarts the address, and lets it continue once stop has returned.
func (s deployScript) stopOnRequest(address string, stop func()) {
	s.t.Helper()
	must.NoError(s.t, s.Await(harness.Context(s.t), func(context.Context) error {
		_, err := os.Stat(filepath.Join(s.dir, "requested-"+address))
		return err
	}))
	stop()
	must.NoError(s.t, os.WriteFile(filepath.Join(s.dir, "stopped-"+address), nil, 0o600))
}

func TestDeployExampleCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	docs.AssertCovered(t, docs.DeployExample, docs.Commands(t, docs.DeployExample), map[string]string{
		deployCommand: "TestDeployScriptLosesNoRequestAndKeepsOperatorsOverrides",
	})
}

func TestDeployScriptLosesNoRequestAndKeepsOperatorsOverrides(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	prereq.Program(t, "jq", "jq")
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.DeltaADS, "--no-retries")

	// The three members get new ids when they restart. The last application keeps the id of its registrar.
	graceful, killed, excluded := h.AddUpstream(), h.AddUpstream(), h.AddUpstream()
	registered := h.AddUnroutedUpstream()
	addressOf := func(u *localfleet.Upstream) string { return localfleet.LoopbackAddr(u.Port) }
	h.StartRollcall(t.TempDir(), "register", "--service", h.Service, "--address", addressOf(registered),
		"--health", "tcp", "--join", h.Addresses.Gossip, "--fleet", h.Pool)
	h.AwaitUpstreams(graceful, killed, excluded, registered)
	h.Rollcall("weight", h.Service, addressOf(graceful), "2", "--reason", "more memory")
	h.Rollcall("exclude", h.Service, addressOf(excluded), "--reason", "disk errors", "--wait")
	overrides := h.AwaitWords("disk errors", "overrides", "-o", "json")

	load := h.StartLoad()
	script := startDeployScript(h, addressOf(graceful), addressOf(killed), addressOf(excluded), addressOf(registered))
	restart := func(old *localfleet.Upstream, stop func(), args ...string) *localfleet.Upstream {
		script.stopOnRequest(addressOf(old), stop)
		return must.Get(h.Upstream(harness.Context(t), old.Port, args...))(t)
	}
	graceful = restart(graceful, func() { must.NoError(t, graceful.Stop(harness.Context(t))) })
	killed = restart(killed, killed.Kill)
	restart(excluded, excluded.Kill)
	registered = restart(registered, registered.Kill, "--service", "other")
	harness.AwaitExit(t, script.Process, 0)
	h.AwaitUpstreams(graceful, killed, registered)
	h.AssertNoFailures(load)
	if after := h.AwaitWords("disk errors", "overrides", "-o", "json"); after != overrides {
		t.Errorf("the overrides after the deploy are\n%s\nwant\n%s", after, overrides)
	}
}

func TestDeployScriptStopsBeforeARestartThatWouldDoHarm(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	prereq.Program(t, "jq", "jq")
	h := harness.New(t)
	h.AddEDS()
	only := h.AddUpstream()
	h.AwaitServedCount(h.Service, 1)
	address := localfleet.LoopbackAddr(only.Port)
	expectStop := func(address string, code int, reason string) {
		t.Helper()
		script := startDeployScript(h, address)
		harness.AssertContains(t, harness.AwaitExit(t, script.Process, code), reason)
	}

	expectStop(localfleet.LoopbackAddr(harness.FreePort(t)), 22, "404")
	expectStop(address, 1, "keep requires at least 1")
	h.AddUpstream("--tag", "version=2")
	h.AwaitServedCount(h.Service, 2)
	h.Rollcall("split", h.Service, "version=2:10%", "rest:")
	expectStop(address, 1, "a group of its split")
	h.Rollcall("split", h.Service, "auto")
	h.Rollcall("weight", h.Service, only.ID, "2")
	expectStop(address, 1, `"status":412`)
	h.Rollcall("drain", h.Service, only.ID, "--reason", "deploy") // The weight remains.
	expectStop(address, 1, `"status":412`)
	h.Rollcall("weight", h.Service, only.ID, "auto", "--reason", "disk errors")
	expectStop(address, 1, `"status":412`)
	h.Rollcall("exclude", h.Service, only.ID, "--reason", "deploy")
	expectStop(address, 1, `"status":412`)
}

func TestDeployScriptCanRunAgainAfterItWasKilled(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	prereq.Program(t, "jq", "jq")
	h := harness.New(t)
	h.AddEDS()
	h.AddUpstream()
	address := localfleet.LoopbackAddr(h.AddUpstream().Port)
	h.AwaitServedCount(h.Service, 2)

	killed := startDeployScript(h, address)
	killed.stopOnRequest(address, killed.Kill)
	h.AwaitServedCount(h.Service, 1)
	again := startDeployScript(h, address)
	again.stopOnRequest(address, func() {})
	harness.AwaitExit(t, again.Process, 0)
	h.AwaitServedCount(h.Service, 2)
}
