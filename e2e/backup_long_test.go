//go:build long

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// runBackupPageCommand runs the command of the page that starts with prefix, on the host's own data directory. It
// returns the command and its output as the page would show them.
func (j joinHosts) runBackupPageCommand(host, prefix string) (command, output string) {
	j.t.Helper()
	const packaged = "/var/lib/rollcall"
	command = commandsStarting(j.t, backupPage, prefix)[0]
	output = j.script(host, strings.ReplaceAll(command, packaged, "$XDG_STATE_HOME/rollcall"))
	return command, strings.ReplaceAll(output, j.dataDirOf(host), packaged)
}

// awaitServedAt waits until myservice has endpoints in service on exactly these hosts, in this order. After a
// change of the gossip key, that takes several rounds of renewing and rejoining.
func (j joinHosts) awaitServedAt(server string, hosts ...string) {
	j.t.Helper()
	must(j.t, 0, localfleet.Eventually(testContext(j.t, 3*waitTimeout), func(ctx context.Context) error {
		out, err := j.tryScript(ctx, server, `rollcall hosts myservice | grep ':8081 *up ' | grep -o '[0-9.]*:8081' | sort`)
		want := j.renames.Replace(strings.Join(hosts, ":8081\n") + ":8081")
		if err == nil && out != want {
			err = fmt.Errorf("the endpoints in service are %q, want %q", out, want)
		}
		return err
	}))
}

// web-1 runs the previous release, and nobody logs in to it after it has joined.
func TestLongRestoredServerBringsTheFleetBack(t *testing.T) {
	t.Parallel()
	const first, web1, web2 = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	release := mustFunc(previousRelease())(t)
	j := joinHosts{newReadmeHosts(t, first, web1, web2)}
	server := j.startFirstServer(first, "rollcall eds --ip "+first)
	j.script(web1, strings.Replace(j.script(first, "rollcall invite"), "rollcall", release, 1)+" --name web-1")
	j.script(web2, j.script(first, "rollcall invite")+" --name web-2")
	j.startOn(web1, release+" upstream -p 8081")
	j.startOn(web2, "rollcall upstream -p 8081")
	j.awaitServedAt(first, web1, web2)
	j.script(first, "rollcall route set shop.example.org myservice; rollcall invite")

	command, output := j.runBackupPageCommand(first, "rollcall backup")
	printed(t, backupPage, command).check(t, output)
	if info := mustFunc(os.Stat(filepath.Join(j.home, "fleet.tar.gz")))(t); info.Mode() != 0o600 {
		t.Errorf("the archive has mode %v, want 0600", info.Mode())
	}
	j.script(first, "rollcall machines revoke web-2")
	j.awaitServedAt(first, web1)
	if out := j.script(first, "! rollcall restore fleet.tar.gz 2>&1"); !strings.Contains(out, "stop it first") {
		t.Errorf("a restore under a running server printed %q", out)
	}

	j.stopServer(server)
	command, output = j.runBackupPageCommand(first, "rollcall restore")
	printed(t, backupPage, command).check(t, output)
	j.startOn(first, "rollcall eds")
	j.awaitServedAt(first, web1, web2)
	j.awaitOutput(first, "rollcall routes", "shop.example.org")
	j.awaitOutput(first, "rollcall invitations", "there are no open invitations")
	problem := printed(t, backupPage, "rollcall status")
	problem.command = "! rollcall status"
	j.awaitPrinted(first, problem)

	j.runBackupPageCommand(first, "rollcall machines revoke")
	j.runBackupPageCommand(first, "rollcall dismiss")
	j.awaitServedAt(first, web1)
	j.awaitRestoreConfirmed(first)
}

func TestLongRestoreOntoANewMachineKeepsTraffic(t *testing.T) {
	t.Parallel()
	const first, replacement, web, edge = "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8"
	j := joinHosts{newReadmeHosts(t, first, replacement, web, edge)}
	server := j.startFirstServer(first, "rollcall eds --ip "+first)
	j.script(web, j.script(first, "rollcall invite")+" --name web-1")
	j.script(edge, j.script(first, "rollcall invite --role envoy")+" --name edge-1")
	upstream := j.startOn(web, "rollcall upstream -p 8081")
	j.awaitServedAt(first, web)
	j.stopServer(server) // This saves the members, so the backup is sure to have the upstream.
	j.runBackupPageCommand(first, "rollcall backup")
	upstream.Kill()
	server = j.startOn(first, "rollcall eds")
	upstream = j.startOn(web, "rollcall upstream -p 8081") // The restored server will remember only its predecessor.
	envoy := j.startOn(edge, "rollcall envoy run --dynamic")
	j.awaitEnvoyResponse(envoy, edge)
	server.Kill()

	j.runBackupPageCommand(replacement, "rollcall restore")
	server = j.startFirstServer(replacement, "rollcall eds --ip "+replacement)
	// An ordinary start protects an Envoy's endpoints for 30 s. The upstream's machine stays away for longer.
	unprotected := time.After(35 * time.Second)
	j.runBackupPageCommand(edge, "rollcall join")
	j.awaitOutput(replacement, "rollcall clients", edge)
	<-unprotected
	j.awaitEnvoyResponse(envoy, edge)

	j.runBackupPageCommand(web, "rollcall join")
	upstream.Kill()
	j.startOn(web, "rollcall upstream -p 8081")
	j.awaitServedAt(replacement, web)
	// The server sends Envoy nothing until it has settled, so an earlier --wait could time out.
	awaitLog(t, server, "gossip has settled")
	j.script(replacement, "rollcall route set shop.example.org myservice --wait")
	j.awaitOutput(replacement, "! rollcall status", "edge-1")
	j.runBackupPageCommand(replacement, "rollcall dismiss")
	j.awaitRestoreConfirmed(replacement)
}
