package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	// curlAsMachine calls the API with the certificate of the machine that it runs on.
	curlAsMachine = `curl -sS --noproxy '*' --cacert "$ROLLCALL_JOINED/ca.pem" --cert "$ROLLCALL_JOINED/machine.pem" ` +
		`--key "$ROLLCALL_JOINED/machine-key.pem" `
	// printStatus succeeds even if there are problems.
	printStatus = "rollcall status || test $? = 5"
)

// admit joins host to the fleet of server under the given name, using the binary rollcall.
func (j joinHosts) admit(rollcall, host, server, name, inviteFlags string) {
	j.t.Helper()
	line := j.script(server, "rollcall invite "+inviteFlags)
	j.script(host, rollcall+strings.TrimPrefix(line, "rollcall")+" --name "+name)
}

// addServer joins host as another EDS server, starts it, and waits until the first server lists it for machines.
func (j joinHosts) addServer(rollcall, host, first, name, flags string) *localfleet.Process {
	j.t.Helper()
	j.admit(rollcall, host, first, name, "--role eds --yes --from "+host)
	server := j.startOn(host, rollcall+" eds "+flags)
	awaitLog(j.t, server, "gossip has settled")
	j.awaitOutput(first, "rollcall join; cat $ROLLCALL_JOINED/machine.yaml", host+":")
	return server
}

// eventually repeats check until it succeeds.
func (j joinHosts) eventually(check func(ctx context.Context) error) {
	j.t.Helper()
	must(j.t, 0, localfleet.Eventually(testContext(j.t, waitTimeout), check))
}

// awaitServed waits until the EDS server on a host serves exactly the given addresses of a service.
func (j joinHosts) awaitServed(server, service string, addresses ...string) {
	j.t.Helper()
	want := strings.Fields(j.renames.Replace(strings.Join(addresses, " ")))
	slices.Sort(want)
	j.eventually(func(ctx context.Context) error {
		out, err := j.tryScript(ctx, server, curlAsMachine+"https://"+server+":8080/edsservice/"+service)
		var listed struct {
			Hosts []struct {
				IP     string `json:"ip_address"`
				Port   int
				Served bool
			}
		}
		if err = errors.Join(err, json.Unmarshal([]byte(out), &listed)); err != nil {
			return err
		}
		var got []string
		for _, h := range listed.Hosts {
			if h.Served {
				got = append(got, fmt.Sprint(h.IP, ":", h.Port))
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("%s serves %v for %s, want %v", server, got, service, want)
		}
		return nil
	})
}

// awaitWithout repeats a script until it succeeds without printing unwanted.
func (j joinHosts) awaitWithout(host, script, unwanted string) {
	j.t.Helper()
	j.eventually(func(ctx context.Context) error {
		out, err := j.tryScript(ctx, host, script)
		if err == nil && strings.Contains(out, j.renames.Replace(unwanted)) {
			err = fmt.Errorf("%s printed\n%s\nwant no %s", script, out, unwanted)
		}
		return err
	})
}

func (j joinHosts) requireOutput(host, script string, wanted ...string) {
	j.t.Helper()
	out := j.script(host, script)
	for _, want := range wanted {
		if !strings.Contains(out, j.renames.Replace(want)) {
			j.t.Errorf("%s printed\n%s\nwant %s", script, out, want)
		}
	}
}

// keysInFile returns the gossip keys in a directory's key file.
func keysInFile(t *testing.T, dir string) []string {
	t.Helper()
	lines := strings.Split(string(mustFunc(os.ReadFile(filepath.Join(dir, "gossip.key")))(t)), "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" || line[0] == '#' })
}

// The machine that stays runs the previous release, and has taken over the address of a machine that is revoked.
func TestRevokedMachinesAreOutAndNobodyElse(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "curl", "curl")
	const first, second, good, lost, other = "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8", "10.0.0.9"
	release := mustFunc(previousRelease())(t)
	j := joinHosts{newReadmeHosts(t, first, second, good, lost, other)}
	j.script(first, "umask 077; rollcall keygen token --role registrar --name ci >ci.token 2>tokens; "+
		"rollcall keygen token --role viewer --name spare >/dev/null 2>>tokens")
	j.startFirstServer(first, "rollcall eds --consul --http-tokens tokens --ip "+first)
	j.addServer(binary, second, first, "second", "--consul")
	j.admit(binary, good, first, "old", "")
	j.script(good, "rollcall leave")
	j.admit(release, good, first, "good", "")
	j.admit(binary, lost, first, "lost", "")
	j.admit(binary, other, first, "other", "")

	// This member reads a copy of its machine's directory that it cannot renew, so the test decides when it gets a key.
	stale := filepath.Join(j.home, "stale")
	j.script(good, "cp -a $ROLLCALL_JOINED stale; rm -f stale/.lock; mkdir stale/.lock")
	j.startOn(good, "ROLLCALL_JOINED="+stale+" "+release+" upstream -p 8081")
	j.startOn(lost, "rollcall upstream -p 8081")
	j.startOn(other, "rollcall upstream -p 8081")
	j.startOn(lost, "rollcall agent --consul --http 127.0.0.1:8080")
	const listen = `python3 -c 'import socket, time
ports = [socket.create_server(("", port), backlog=4096) for port in range(9001, 9005)]
time.sleep(600)'`
	j.startOn(good, listen)
	j.startOn(lost, listen)
	const api, withToken = "https://" + first + ":8080", `-H "Authorization: Bearer $(cat ci.token)" `
	for _, host := range []string{good, lost} {
		j.awaitOutput(host, curlAsMachine+"-X PUT "+api+"/register/shop/"+host+":9001", `"served":true`)
		j.awaitOutput(host, curlAsMachine+withToken+"-X PUT "+api+"/register/shop/"+host+":9002", `"served":true`)
	}
	j.awaitOutput(lost, "curl -sS --noproxy '*' -X PUT 127.0.0.1:8080/register/shop/127.0.0.1:9003", `"served":true`)
	j.script(lost, `curl -fsS --noproxy '*' -X PUT -d '{"Name":"shop","Port":9004}' 127.0.0.1:8080/v1/agent/service/register`)
	j.script(first, "sed -i 1d tokens")
	j.awaitOutput(good, curlAsMachine+withToken+"-X PUT "+api+"/register/shop/"+good+":9002", `"status":401`)
	servers := []string{first, second}
	for _, server := range servers {
		j.awaitServed(server, "myservice", good+":8081", lost+":8081", other+":8081")
		j.awaitServed(server, "shop", good+":9001", good+":9002", lost+":9001", lost+":9002", lost+":9003", lost+":9004")
	}
	j.awaitOutput(second, "rollcall machines", "other")

	// One command gives up waiting, and two requests to the API reach different servers at once.
	j.requireOutput(first, "rollcall machines revoke old --wait 0s 2>&1 || echo exit $?", "old still has the gossip key", "exit 1")
	j.script(first, curlAsMachine+"-f -X DELETE "+api+"/machines/lost & "+
		curlAsMachine+"-f -X DELETE https://"+second+":8080/machines/other; wait $!")
	for _, server := range servers {
		j.awaitServed(server, "shop", good+":9001", good+":9002")
	}
	j.awaitOutput(first, printStatus, " at "+good+" (machine good), which lacks the new key")
	j.awaitServed(first, "myservice", good+":8081", lost+":8081", other+":8081")

	oldKey := keysInFile(t, stale)[0]
	// Concurrent revocations can replace a key that the member already has. It drops a key only once its file has stopped
	// changing, so the file is replaced only if it differs.
	const copyKeys = "if ! cmp -s $ROLLCALL_JOINED/gossip.key stale/gossip.key; then " +
		"cp $ROLLCALL_JOINED/gossip.key stale/new; mv stale/new stale/gossip.key; fi; "
	j.awaitWithout(good, release+" join; "+copyKeys+curlAsMachine+"-f "+api+"/machines", "knows_gossip_key")
	for _, server := range servers {
		j.awaitServed(server, "myservice", good+":8081")
		j.awaitServed(server, "shop", good+":9001", good+":9002")
		j.awaitWithout(server, printStatus, "gossip key")
		j.eventually(func(context.Context) error {
			if keys := keysInFile(t, j.dataDirOf(server)); len(keys) != 1 || keys[0] == oldKey {
				return fmt.Errorf("%s has %d keys, or the old one", server, len(keys))
			}
			return nil
		})
	}
}

func TestCommandOfThePreviousReleaseRevokesAMachineInAMixedFleet(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "curl", "curl")
	const first, second, lost, other = "10.0.0.5", "10.0.0.6", "10.0.0.8", "10.0.0.9"
	release := mustFunc(previousRelease())(t)
	j := joinHosts{newReadmeHosts(t, first, second, lost, other)}
	j.startFirstServer(first, "rollcall eds --ip "+first)
	j.addServer(release, second, first, "second", "")
	j.admit(release, lost, first, "lost", "")
	j.admit(binary, other, first, "other", "")
	j.startOn(lost, release+" upstream -p 8081")
	j.awaitServed(second, "myservice", lost+":8081")
	j.awaitServed(first, "myservice", lost+":8081")

	j.requireOutput(first, release+" machines revoke lost", "lost is revoked")
	j.awaitServed(first, "myservice")
	j.awaitServed(second, "myservice")
	j.awaitWithout(first, "rollcall machines -o json", "knows_gossip_key")

	// A server of the previous release leaves the rotation to the current command.
	before := keysInFile(t, j.dataDirOf(first))[0]
	j.awaitOutput(second, release+" machines", "other")
	j.requireOutput(second, "rollcall machines revoke other", "other is revoked")
	j.eventually(func(context.Context) error {
		if slices.Contains(keysInFile(t, j.dataDirOf(first)), before) {
			return errors.New("the first server still has the key that the revoked machine knows")
		}
		return nil
	})

	// That server keeps asking for the new key after it is revoked itself.
	j.script(first, "rollcall machines revoke second")
	j.awaitOutput(first, "rollcall keys list", "1/1")
	if current := keysInFile(t, j.dataDirOf(first)); slices.Contains(keysInFile(t, j.dataDirOf(second)), current[0]) {
		t.Error("the revoked server has the current key")
	}
}

func TestRevokeSaysWhatItLeavesAndAsksBeforeRevokingItsOwnMachine(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "curl", "curl")
	const first, desk, newer, edge = "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8"
	j := joinHosts{newReadmeHosts(t, first, desk, newer, edge)}
	j.startFirstServer(first, "rollcall eds --ip "+first)
	j.admit(binary, desk, first, "desk", "--role operator")
	j.admit(binary, newer, first, "desk", "--role operator")
	j.admit(binary, edge, desk, "edge", "--role envoy")
	j.script(desk, curlAsMachine+`-f -X PATCH -H 'Content-Type: application/json' -d '{"lb_policy":"random"}' `+
		"https://"+first+":8080/edsservice/left-behind?ahead=true")

	const onTerminal = `echo n | python3 -c 'import pty; pty.spawn(["rollcall", "machines", "revoke", "desk"])'`
	j.requireOutput(desk, onTerminal, "desk is the machine that you are on", "[y/N]", "nothing was changed")
	j.requireOutput(desk, "rollcall machines revoke desk 2>&1", "desk is the machine that you are on",
		"a newer machine with the same host name, desk-", "left-behind", "desk invited these machines", edge, "desk is revoked")
	j.requireOutput(first, "rollcall overrides", "left-behind")
	j.awaitOutput(desk, "rollcall machines || echo refused", "refused")

	// The command does not wait long for a server, so the copy allows another attempt.
	j.script(edge, "cp -a $ROLLCALL_JOINED saved")
	j.awaitWithout(edge, "cp -a saved/. $ROLLCALL_JOINED; rollcall leave 2>&1", "no EDS server could be told")
	j.awaitOutput(first, "rollcall machines | grep ^edge", "left on ")

	// The fleet's only server keeps working without its own machine.
	var listed struct{ Machines []client.Machine }
	must(t, 0, json.Unmarshal([]byte(j.script(first, "rollcall machines -o json")), &listed))
	own := listed.Machines[slices.IndexFunc(listed.Machines, func(m client.Machine) bool { return m.You })]
	j.requireOutput(first, "rollcall machines revoke "+own.Key+" 2>&1", "the key of the fleet's CA", " is revoked")
	j.awaitWithout(newer, "rollcall machines -o json", "knows_gossip_key")
}
