package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// expireCertificate gives a host an expired certificate from the CA of the EDS server on another host.
func (j joinHosts) expireCertificate(host, server string) {
	j.t.Helper()
	var authority struct{ CAs []struct{ Cert, Key []byte } }
	must(j.t, 0, json.Unmarshal([]byte(j.machineFile(server, "authority")), &authority))
	ca := mustFunc(certs.ParseCA(authority.CAs[0].Cert, authority.CAs[0].Key))(j.t)
	cert, key, err := ca.Issue(certs.Leaf{
		Name: "web", ID: "spiffe://rollcall/machine/upstream/web/0", Validity: -time.Hour, Backdate: 2 * time.Hour,
	})
	must(j.t, 0, err)
	must(j.t, 0, os.WriteFile(filepath.Join(j.folder(host), "machine.pem"), cert, 0o600))
	must(j.t, 0, os.WriteFile(filepath.Join(j.folder(host), "machine-key.pem"), key, 0o600))
}

// asOwner is a prefix for commands that makes file modes apply to root as to any owner.
const asOwner = "setpriv --bounding-set=-all --inh-caps=-all "

// answerOnTerminal returns a script that runs a command on a pseudo-terminal, and types answer.
func answerOnTerminal(command, answer string) string {
	return fmt.Sprintf(`python3 -c 'import os, pty, subprocess, sys
keyboard, tty = pty.openpty()
os.write(keyboard, b"%s\n")
sys.exit(subprocess.call(sys.argv[1:], stdin=tty))' %s`, answer, command)
}

func TestRenewalFailuresAreVisibleOnTheMachine(t *testing.T) {
	t.Parallel()
	const first, web = "10.0.0.5", "10.0.0.7"
	j := newLiteralHosts(t, first, web)
	server := j.startFirstServer(first, "rollcall eds --ip 10.0.0.5")
	used := j.script(first, "rollcall invite")
	j.script(web, used)
	dir := j.folder(web)
	const application = "rollcall run --service app -p 9000 -- "

	// The directory is read-only, and then unreadable.
	j.script(web, "chmod 500 "+dir)
	j.expectOutput(web, asOwner+application+"echo started", "the machine directory is read-only", "started\n")
	j.expectOutput(web, asOwner+"rollcall machines", "the machine directory is read-only")
	j.script(web, "chmod 000 "+dir)
	j.expectOutput(web, asOwner+"rollcall machines", "the machine directory cannot be read")
	j.expectOutput(web, asOwner+"rollcall join", "permission denied", "exit code 1")
	j.script(web, "chmod 700 "+dir)

	// The machine was off while the gossip key changed. The application must never see the old key.
	wasOff := fmt.Sprintf("rollcall keygen gossip >%[1]s/gossip.key; touch -d '1 hour ago' %[1]s/machine.yaml\n", dir)
	currentKey := j.script(web, "tail -n 1 "+dir+"/gossip.key")
	j.awaitOutput(web, wasOff+application+"cat "+dir+"/gossip.key || true", currentKey)
	must(t, 0, server.Signal(syscall.SIGSTOP))
	j.expectOutput(web, wasOff+application+"echo started", "starting with the saved ones", "started\n")
	must(t, 0, server.Signal(syscall.SIGCONT))

	// The certificate expires. Only a valid invitation replaces it.
	asVariable := func(line string) string {
		return "ROLLCALL_INVITATION=" + strings.Join(strings.Fields(line)[2:], "/") + " "
	}
	j.expireCertificate(web, first)
	expired := j.machineFile(web, "machine.pem") + j.machineFile(web, "machine-key.pem")
	j.expectOutput(web, "rollcall join", "certificate expired on", "run `rollcall invite`", "exit code 1")
	j.expectOutput(web, "rollcall machines", "certificate expired on", "run `rollcall invite`", "exit code 1")
	j.expectOutput(web, asVariable(used)+application+"echo started", "the invitation cannot replace", "started\n")
	if j.machineFile(web, "machine.pem")+j.machineFile(web, "machine-key.pem") != expired {
		t.Error("a used invitation changed the machine's credentials")
	}
	j.expectOutput(web, asVariable(j.script(first, "rollcall invite"))+application+"true", "this machine has joined")
	j.awaitOutput(web, "rollcall machines", "upstream")
	j.expireCertificate(web, first)
	j.script(web, j.script(first, "rollcall invite"))

	// Leaving tells the server. The copies allow another attempt if the server was too slow to answer.
	copies := t.TempDir()
	j.script(web, fmt.Sprintf("cp -a %[1]s %[2]s/saved; cp -a %[1]s %[2]s/offline", dir, copies))
	must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), func(context.Context) error {
		j.expectOutput(web, fmt.Sprintf("cp -a %s/saved/. %s; rollcall leave", copies, dir), "this machine has left")
		if out := j.script(first, "rollcall machines -o json"); !strings.Contains(out, `"left":`) {
			return fmt.Errorf("no machine has left: %s", out)
		}
		return nil
	}))

	// On the server's machine, leaving asks on a terminal and warns in a script.
	own := fmt.Sprintf("cp -a %s/. %s/own; export ROLLCALL_JOINED=%[2]s/own\n", j.folder(first), copies)
	stillJoined := " 2>&1 || true; test -e " + copies + "/own/machine.yaml && echo kept || echo removed"
	j.awaitOutput(first, own+answerOnTerminal("rollcall leave", "n")+stillJoined, "[y/N] rollcall: nothing was changed\nkept")
	j.awaitOutput(first, own+answerOnTerminal("rollcall leave", "y")+stillJoined, "/own\nremoved")
	j.awaitOutput(first, own+"rollcall leave"+stillJoined, "until it restarts\nthis machine has left")

	server.Kill()
	j.expectOutput(web, "rollcall leave --joined "+copies+"/offline", "no EDS server could be told", "has left", "exit code 0")
}

func TestRunningMembersTrustTheServersOfANewCA(t *testing.T) {
	t.Parallel()
	const first, web, edge = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := newLiteralHosts(t, first, web, edge)
	server := j.startFirstServer(first, "rollcall eds --ip 10.0.0.5")
	j.script(web, j.script(first, "rollcall invite"))
	upstream := j.startOn(web, "rollcall upstream -p 8081 --drain-timeout 1s")
	j.startOn(web, "rollcall agent --containers none --http 127.0.0.1:8080")
	j.awaitOutput(first, "rollcall keys list", "3/3")

	must(t, 0, server.Stop(testContext(t, waitTimeout)))
	j.script(first, "rollcall leave")
	j.startFirstServer(first, "rollcall eds --ip 10.0.0.5 --data-dir "+t.TempDir())
	j.script(web, "rollcall leave; "+j.script(first, "rollcall invite"))
	j.script(edge, j.script(first, "rollcall invite --role envoy"))
	envoy := j.startOn(edge, "rollcall envoy run --dynamic")

	// Members answer key queries and accept receipts only from a server that they trust.
	j.awaitOutput(first, "rollcall keys list", "3/3")
	j.awaitOutput(web, "curl -sSf -X PUT 127.0.0.1:8080/register/local/127.0.0.1:8081", `"served":true`)
	j.awaitRouted(edge, "myservice")
	awaitLog(t, upstream, "endpoint in service")
	// The paused Envoy never acknowledges the drain, so an upstream that recognises the server waits in vain.
	must(t, 0, syscall.Kill(childOf(t, envoy.PID()), syscall.SIGSTOP))
	must(t, 0, upstream.Signal(syscall.SIGTERM))
	awaitLog(t, upstream, "drain incomplete")
}

func TestUnitsRenewAtBootBeforeApplicationsStart(t *testing.T) {
	t.Parallel()
	h := newHost(t, true)
	for _, name := range []string{"rollcall-renew.service", "rollcall-renew.timer"} {
		h.write("/etc/systemd/system/"+name, 0o644, mustFunc(os.ReadFile("../packaging/systemd/"+name))(t))
	}
	// The server has a directory of its own, and the timer never elapses, so only the boot can renew the machine.
	h.write("/etc/systemd/system/rollcall-renew.timer.d/never.conf", 0o644, []byte("[Timer]\nOnCalendar=\nOnActiveSec=1d\n"))
	h.write("/srv/app.sh", 0o755, []byte("#!/bin/sh\ntail -n 1 /etc/rollcall/machine/gossip.key >/tmp/key\n"+
		"exec python3 -m http.server 9000 --bind 127.0.0.1 --directory /tmp\n"))
	h.write("/etc/rollcall/app.yaml", 0o644,
		[]byte("service: app\nport: 9000\nready-timeout: 1s\ndrain-timeout: 1s\nprogram: [/srv/app.sh]\n"))
	h.sh("ip link set lo up; systemctl daemon-reload\n" +
		"systemd-run --unit eds rollcall eds --ip 127.0.0.1 --data-dir /run/eds --joined /run/eds-machine")
	h.eventually("the machine has joined", func(ctx context.Context) error {
		_, err := h.Machine.Run(ctx, "sh", "-ec", "line=$(rollcall invite --joined /run/eds-machine); $line")
		return err
	})
	currentKey := h.sh("tail -n 1 /etc/rollcall/machine/gossip.key")

	// As at boot, the timer and the application start in one transaction.
	h.write("/etc/systemd/system/boot.target", 0o644, []byte("[Unit]\nWants=rollcall-renew.timer rollcall@app.service\n"))
	boot := func() (keyAtStart string) {
		return h.sh(`systemctl stop boot.target rollcall@app rollcall-renew.timer rollcall-renew.service
systemctl reset-failed
rollcall keygen gossip >/etc/rollcall/machine/gossip.key
systemctl start boot.target
curl -sS 127.0.0.1:9000/key`)
	}
	h.eventually("the application starts with the current key", func(context.Context) error {
		if key := boot(); key != currentKey {
			return fmt.Errorf("it started with the key %s, want %s", key, currentKey)
		}
		return nil
	})
	h.sh("systemctl kill --signal STOP eds")
	if key := boot(); key == currentKey || h.property("rollcall-renew.service", "Result") != "timeout" {
		t.Errorf("with the server paused, the renewal should time out and leave the old key, but the key is %s", key)
	}
}
