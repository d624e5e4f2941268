package machines

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// renewAt returns a script that asks one EDS server for a renewal, and prints the response.
func renewAt(server string) string {
	return lan.CurlAsMachine + "-d '{}' https://" + server + ":8080/renew"
}

func TestServerThatMissedAKeyRotationOrLostItsDatabaseHandsOutNoWrongKey(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	const first, second, good, lost, desk = "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8", "10.0.0.9"
	j := lan.New(t, first, second, good, lost, desk)
	one := j.StartFirstServer(first, "rollcall eds --ip "+first)
	two := j.AddServer(harness.Binary, second, first, "second", "")
	j.Admit(harness.Binary, good, first, "good", "")
	j.Admit(harness.Binary, lost, first, "lost", "")
	j.Admit(harness.Binary, desk, first, "desk", "--role operator")

	j.StopServer(two)
	removed := keysInFile(t, j.DataDir(first))[0]
	j.Script(first, "rollcall keygen gossip >>$XDG_STATE_HOME/rollcall/gossip.key")
	const fingerprints = `rollcall keys list | grep -Eo '^[0-9a-f]{16}'`
	j.AwaitOutput(first, fingerprints+" | wc -l", "2")
	keys := strings.Fields(j.Script(first, fingerprints))
	j.AwaitOutput(first, "rollcall keys use "+keys[1]+" && rollcall keys remove "+keys[0]+" && echo done", "done")
	two = j.StartOn(second, "rollcall eds")
	current := keysInFile(t, j.DataDir(first))[0]
	j.AwaitOutput(good, renewAt(second), `"keys":["`+current+`"]`)
	if slices.Contains(keysInFile(t, j.DataDir(second)), removed) {
		t.Error("the second server still has the removed key")
	}
	harness.AwaitLog(t, two, "gossip has settled")
	j.AwaitOutput(first, "rollcall keys list", "2/2")

	j.Script(first, "rollcall machines revoke desk")
	j.Script(first, "rollcall machines revoke lost")
	j.Script(second, "rollcall join") // Its machine directory gets the key that the revoked machine must not have.
	j.StopServer(one)
	loseDatabase := func() {
		j.StopServer(two)
		must.NoError(t, os.RemoveAll(j.DataDir(second)))
		// The server's machine must not have forgotten the first server in the meantime.
		j.AssertOutput(second, "cat $ROLLCALL_JOINED/machine.yaml", first+":")
		two = j.StartOn(second, "rollcall eds --consul-http "+second+":8500")
		j.AwaitOutput(second, lan.PrintStatus, "revocations may have been lost")
	}
	loseDatabase()
	for _, host := range []string{good, lost} {
		j.AssertOutput(host, renewAt(second), "has lost its database")
	}
	j.AssertOutput(desk, lan.CurlAsMachine+`-X PATCH -H 'Content-Type: application/json' -d '{"lb_policy":"random"}' `+
		"https://"+second+":8080/edsservice/shop?ahead=true", "has lost its database")
	j.AssertOutput(desk, lan.CurlAsMachine+"-X PUT https://"+second+":8500/v1/agent/service/deregister/shop",
		"has lost its database")
	one = j.StartOn(first, "rollcall eds")
	j.AwaitOutput(good, renewAt(second), `"keys":[`)
	if out, err := j.TryScript(harness.Context(t), lost, renewAt(second)); err == nil && strings.Contains(out, `"keys"`) {
		t.Error("the revoked machine has renewed")
	}
	awaitWithout(j, second, lan.PrintStatus, "revocations may have been lost")

	j.StopServer(one)
	loseDatabase()
	j.AssertOutput(second, lan.PrintStatus, "rollcall dismiss revocations_lost")
	j.Script(second, "rollcall confirm revocations_lost") // The command's other name works too.
	j.AssertOutput(good, renewAt(second), `"keys":[`)
}

func TestRevokedServerThatKeepsRunningIsLeftBehind(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	const first, second, web, edge = "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8"
	j := lan.New(t, first, second, web, edge)
	j.StartFirstServer(first, "rollcall eds --ip "+first)
	revoked := j.AddServer(harness.Binary, second, first, "second", "")
	j.Admit(harness.Binary, web, second, "web", "")
	j.Admit(harness.Binary, edge, second, "edge", "--role envoy")
	for _, host := range []string{web, edge} {
		j.AwaitOutput(host, "rollcall join >/dev/null; cat $ROLLCALL_JOINED/machine.yaml", first+":18000")
	}
	j.StartOn(web, "rollcall upstream -p 8081")
	envoy := j.StartOn(edge, "ENVOY="+harness.EnvoyPath+" rollcall envoy run --dynamic")
	j.AwaitEnvoyResponse(envoy, edge)
	awaitServed(j, first, "myservice", web+":8081")

	revoke := j.StartOn(first, "rollcall machines revoke second")
	harness.AwaitLog(t, revoked, "because its machine was revoked")
	j.Eventually(func(ctx context.Context) error {
		_, err := j.TryScript(ctx, web, "rollcall join")
		select {
		case <-revoke.Done():
			return nil
		default:
			return errors.Join(errors.New("the command is still waiting"), err)
		}
	})
	must.NoError(t, revoke.Wait(harness.Context(t)))
	if !strings.Contains(revoke.Log(), "the key of the fleet's CA") {
		t.Errorf("the command does not warn about the CA:\n%s", revoke.Log())
	}
	if current := keysInFile(t, j.DataDir(first)); len(current) != 1 || slices.Contains(keysInFile(t, j.DataDir(second)), current[0]) {
		t.Errorf("the first server has %d keys, or the revoked server has the current one", len(current))
	}
	awaitWithout(j, first, "rollcall keys list", "/3")
	awaitWithout(j, first, "rollcall status", second+":")
	awaitWithout(j, edge, "rollcall join >/dev/null; cat $ROLLCALL_JOINED/machine.yaml $ROLLCALL_JOINED/*.json", second)

	// Only the first server can tell the Envoy about a new endpoint.
	j.StartOn(web, "rollcall upstream -p 8082")
	admin := testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, j.Dialer(edge))
	j.Eventually(func(ctx context.Context) error {
		served, err := admin.HealthyAddrs(ctx, "myservice")
		if err == nil && len(served) != 2 {
			err = fmt.Errorf("the Envoy has %v", served)
		}
		return err
	})
}
