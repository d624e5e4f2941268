package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// renewAt returns a script that asks one EDS server for a renewal, and prints the response.
func renewAt(server string) string {
	return curlAsMachine + "-d '{}' https://" + server + ":8080/renew"
}

func TestServerThatMissedAKeyRotationOrLostItsDatabaseHandsOutNoWrongKey(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "curl", "curl")
	const first, second, good, lost, desk = "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8", "10.0.0.9"
	j := joinHosts{newReadmeHosts(t, first, second, good, lost, desk)}
	one := j.startFirstServer(first, "rollcall eds --ip "+first)
	two := j.addServer(binary, second, first, "second", "")
	j.admit(binary, good, first, "good", "")
	j.admit(binary, lost, first, "lost", "")
	j.admit(binary, desk, first, "desk", "--role operator")

	j.stopServer(two)
	removed := keysInFile(t, j.dataDirOf(first))[0]
	j.script(first, "rollcall keygen gossip >>$XDG_STATE_HOME/rollcall/gossip.key")
	const fingerprints = `rollcall keys list | grep -Eo '^[0-9a-f]{16}'`
	j.awaitOutput(first, fingerprints+" | wc -l", "2")
	keys := strings.Fields(j.script(first, fingerprints))
	j.awaitOutput(first, "rollcall keys use "+keys[1]+" && rollcall keys remove "+keys[0]+" && echo done", "done")
	two = j.startOn(second, "rollcall eds")
	current := keysInFile(t, j.dataDirOf(first))[0]
	j.awaitOutput(good, renewAt(second), `"keys":["`+current+`"]`)
	if slices.Contains(keysInFile(t, j.dataDirOf(second)), removed) {
		t.Error("the second server still has the removed key")
	}
	awaitLog(t, two, "gossip has settled")
	j.awaitOutput(first, "rollcall keys list", "2/2")

	j.script(first, "rollcall machines revoke desk")
	j.script(first, "rollcall machines revoke lost")
	j.script(second, "rollcall join") // Its machine directory gets the key that the revoked machine must not have.
	j.stopServer(one)
	loseDatabase := func() {
		j.stopServer(two)
		must(t, 0, os.RemoveAll(j.dataDirOf(second)))
		// The server's machine must not have forgotten the first server in the meantime.
		j.requireOutput(second, "cat $ROLLCALL_JOINED/machine.yaml", first+":")
		two = j.startOn(second, "rollcall eds --consul-http "+second+":8500")
		j.awaitOutput(second, printStatus, "revocations may have been lost")
	}
	loseDatabase()
	for _, host := range []string{good, lost} {
		j.requireOutput(host, renewAt(second), "has lost its database")
	}
	j.requireOutput(desk, curlAsMachine+`-X PATCH -H 'Content-Type: application/json' -d '{"lb_policy":"random"}' `+
		"https://"+second+":8080/edsservice/shop?ahead=true", "has lost its database")
	j.requireOutput(desk, curlAsMachine+"-X PUT https://"+second+":8500/v1/agent/service/deregister/shop",
		"has lost its database")
	one = j.startOn(first, "rollcall eds")
	j.awaitOutput(good, renewAt(second), `"keys":[`)
	if out, err := j.tryScript(testContext(t, waitTimeout), lost, renewAt(second)); err == nil && strings.Contains(out, `"keys"`) {
		t.Error("the revoked machine has renewed")
	}
	j.awaitWithout(second, printStatus, "revocations may have been lost")

	j.stopServer(one)
	loseDatabase()
	j.requireOutput(second, printStatus, "rollcall dismiss revocations_lost")
	j.script(second, "rollcall confirm revocations_lost") // The command's other name works too.
	j.requireOutput(good, renewAt(second), `"keys":[`)
}

func TestRevokedServerThatKeepsRunningIsLeftBehind(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "curl", "curl")
	const first, second, web, edge = "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8"
	j := joinHosts{newReadmeHosts(t, first, second, web, edge)}
	j.startFirstServer(first, "rollcall eds --ip "+first)
	revoked := j.addServer(binary, second, first, "second", "")
	j.admit(binary, web, second, "web", "")
	j.admit(binary, edge, second, "edge", "--role envoy")
	for _, host := range []string{web, edge} {
		j.awaitOutput(host, "rollcall join >/dev/null; cat $ROLLCALL_JOINED/machine.yaml", first+":18000")
	}
	j.startOn(web, "rollcall upstream -p 8081")
	envoy := j.startOn(edge, "ENVOY="+envoyPath+" rollcall envoy run --dynamic")
	j.awaitEnvoyResponse(envoy, edge)
	j.awaitServed(first, "myservice", web+":8081")

	revoke := j.startOn(first, "rollcall machines revoke second")
	awaitLog(t, revoked, "because its machine was revoked")
	j.eventually(func(ctx context.Context) error {
		_, err := j.tryScript(ctx, web, "rollcall join")
		select {
		case <-revoke.Done():
			return nil
		default:
			return errors.Join(errors.New("the command is still waiting"), err)
		}
	})
	must(t, 0, revoke.Wait(testContext(t, waitTimeout)))
	if !strings.Contains(revoke.Log(), "the key of the fleet's CA") {
		t.Errorf("the command does not warn about the CA:\n%s", revoke.Log())
	}
	if current := keysInFile(t, j.dataDirOf(first)); len(current) != 1 || slices.Contains(keysInFile(t, j.dataDirOf(second)), current[0]) {
		t.Errorf("the first server has %d keys, or the revoked server has the current one", len(current))
	}
	j.awaitWithout(first, "rollcall keys list", "/3")
	j.awaitWithout(first, "rollcall status", second+":")
	j.awaitWithout(edge, "rollcall join >/dev/null; cat $ROLLCALL_JOINED/machine.yaml $ROLLCALL_JOINED/*.json", second)

	// Only the first server can tell the Envoy about a new endpoint.
	j.startOn(web, "rollcall upstream -p 8082")
	admin := localfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, j.network.Dialer(j.index[edge]))
	j.eventually(func(ctx context.Context) error {
		served, err := admin.HealthyAddrs(ctx, "myservice")
		if err == nil && len(served) != 2 {
			err = fmt.Errorf("the Envoy has %v", served)
		}
		return err
	})
}
