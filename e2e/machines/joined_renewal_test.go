package machines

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

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// expireCertificate gives a host an expired certificate from the CA of the EDS server on another host.
func expireCertificate(m *lan.Machines, host, server string) {
	m.T.Helper()
	var authority struct{ CAs []struct{ Cert, Key []byte } }
	must.NoError(m.T, json.Unmarshal([]byte(machineFile(m, server, "authority")), &authority))
	ca := must.Get(certs.ParseCA(authority.CAs[0].Cert, authority.CAs[0].Key))(m.T)
	cert, key, err := ca.Issue(certs.Leaf{
		Name: "web", ID: "spiffe://rollcall/machine/upstream/web/0", Validity: -time.Hour, Backdate: 2 * time.Hour,
	})
	must.NoError(m.T, err)
	must.NoError(m.T, os.WriteFile(filepath.Join(m.JoinedDir(host), "machine.pem"), cert, 0o600))
	must.NoError(m.T, os.WriteFile(filepath.Join(m.JoinedDir(host), "machine-key.pem"), key, 0o600))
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
	harness.Parallel(t)
	const first, web = "10.0.0.5", "10.0.0.7"
	j := newLiteralHosts(t, first, web)
	server := j.StartFirstServer(first, "rollcall eds --ip 10.0.0.5")
	used := j.Script(first, "rollcall invite")
	j.Script(web, used)
	dir := j.JoinedDir(web)
	const application = "rollcall run --service app -p 9000 -- "

	// The directory is read-only, and then unreadable.
	j.Script(web, "chmod 500 "+dir)
	j.RequireResult(web, asOwner+application+"echo started", "the machine directory is read-only", "started\n")
	j.RequireResult(web, asOwner+"rollcall machines", "the machine directory is read-only")
	j.Script(web, "chmod 000 "+dir)
	j.RequireResult(web, asOwner+"rollcall machines", "the machine directory cannot be read")
	j.RequireResult(web, asOwner+"rollcall join", "permission denied", "exit code 1")
	j.Script(web, "chmod 700 "+dir)

	// The machine was off while the gossip key changed. The application must never see the old key.
	wasOff := fmt.Sprintf("rollcall keygen gossip >%[1]s/gossip.key; touch -d '1 hour ago' %[1]s/machine.yaml\n", dir)
	currentKey := j.Script(web, "tail -n 1 "+dir+"/gossip.key")
	j.AwaitOutput(web, wasOff+application+"cat "+dir+"/gossip.key || true", currentKey)
	must.NoError(t, server.Signal(syscall.SIGSTOP))
	j.RequireResult(web, wasOff+application+"echo started", "starting with the saved ones", "started\n")
	must.NoError(t, server.Signal(syscall.SIGCONT))

	// The certificate expires. Only a valid invitation replaces it.
	asVariable := func(line string) string {
		return "ROLLCALL_INVITATION=" + strings.Join(strings.Fields(line)[2:], "/") + " "
	}
	expireCertificate(j, web, first)
	expired := machineFile(j, web, "machine.pem") + machineFile(j, web, "machine-key.pem")
	j.RequireResult(web, "rollcall join", "certificate expired on", "run `rollcall invite`", "exit code 1")
	j.RequireResult(web, "rollcall machines", "certificate expired on", "run `rollcall invite`", "exit code 1")
	j.RequireResult(web, asVariable(used)+application+"echo started", "the invitation cannot replace", "started\n")
	if machineFile(j, web, "machine.pem")+machineFile(j, web, "machine-key.pem") != expired {
		t.Error("a used invitation changed the machine's credentials")
	}
	j.RequireResult(web, asVariable(j.Script(first, "rollcall invite"))+application+"true", "this machine has joined")
	j.AwaitOutput(web, "rollcall machines", "upstream")
	expireCertificate(j, web, first)
	j.Script(web, j.Script(first, "rollcall invite"))

	// Leaving tells the server. The copies allow another attempt if the server was too slow to answer.
	copies := t.TempDir()
	j.Script(web, fmt.Sprintf("cp -a %[1]s %[2]s/saved; cp -a %[1]s %[2]s/offline", dir, copies))
	harness.Eventually(t, func(context.Context) error {
		j.RequireResult(web, fmt.Sprintf("cp -a %s/saved/. %s; rollcall leave", copies, dir), "this machine has left")
		if out := j.Script(first, "rollcall machines -o json"); !strings.Contains(out, `"left":`) {
			return fmt.Errorf("no machine has left: %s", out)
		}
		return nil
	})

	// On the server's machine, leaving asks on a terminal and warns in a script.
	own := fmt.Sprintf("cp -a %s/. %s/own; export ROLLCALL_JOINED=%[2]s/own\n", j.JoinedDir(first), copies)
	stillJoined := " 2>&1 || true; test -e " + copies + "/own/machine.yaml && echo kept || echo removed"
	j.AwaitOutput(first, own+answerOnTerminal("rollcall leave", "n")+stillJoined, "[y/N] rollcall: nothing was changed\nkept")
	j.AwaitOutput(first, own+answerOnTerminal("rollcall leave", "y")+stillJoined, "/own\nremoved")
	j.AwaitOutput(first, own+"rollcall leave"+stillJoined, "until it restarts\nthis machine has left")

	server.Kill()
	j.RequireResult(web, "rollcall leave --joined "+copies+"/offline", "no EDS server could be told", "has left", "exit code 0")
}

func TestRunningMembersTrustTheServersOfANewCA(t *testing.T) {
	harness.Parallel(t)
	const first, web, edge = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := newLiteralHosts(t, first, web, edge)
	server := j.StartFirstServer(first, "rollcall eds --ip 10.0.0.5")
	j.Script(web, j.Script(first, "rollcall invite"))
	upstream := j.StartOn(web, "rollcall upstream -p 8081 --drain-timeout 1s")
	j.StartOn(web, "rollcall agent --containers none --http 127.0.0.1:8080")
	j.AwaitOutput(first, "rollcall keys list", "3/3")

	must.NoError(t, server.Stop(harness.Context(t)))
	j.Script(first, "rollcall leave")
	j.StartFirstServer(first, "rollcall eds --ip 10.0.0.5 --data-dir "+t.TempDir())
	j.Script(web, "rollcall leave; "+j.Script(first, "rollcall invite"))
	j.Script(edge, j.Script(first, "rollcall invite --role envoy"))
	envoy := j.StartOn(edge, "rollcall envoy run --dynamic")

	// Members answer key queries and accept receipts only from a server that they trust.
	j.AwaitOutput(first, "rollcall keys list", "3/3")
	j.AwaitOutput(web, "curl -sSf -X PUT 127.0.0.1:8080/register/local/127.0.0.1:8081", `"served":true`)
	awaitRouted(j, edge, "myservice")
	harness.AwaitLog(t, upstream, "endpoint in service")
	// The paused Envoy never acknowledges the drain, so an upstream that recognises the server waits in vain.
	must.NoError(t, syscall.Kill(harness.ChildOf(t, envoy.PID()), syscall.SIGSTOP))
	must.NoError(t, upstream.Signal(syscall.SIGTERM))
	harness.AwaitLog(t, upstream, "drain incomplete")
}

func TestUnitsRenewAtBootBeforeApplicationsStart(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewHost(t, true)
	for _, name := range []string{"rollcall-renew.service", "rollcall-renew.timer"} {
		h.WriteFile("/etc/systemd/system/"+name, 0o644, harness.ReadFile(t, "packaging/systemd/"+name))
	}
	// The server has a directory of its own, and the timer never elapses, so only the boot can renew the machine.
	h.WriteFile("/etc/systemd/system/rollcall-renew.timer.d/never.conf", 0o644, []byte("[Timer]\nOnCalendar=\nOnActiveSec=1d\n"))
	h.WriteFile("/srv/app.sh", 0o755, []byte("#!/bin/sh\ntail -n 1 /etc/rollcall/machine/gossip.key >/tmp/key\n"+
		"exec python3 -m http.server 9000 --bind 127.0.0.1 --directory /tmp\n"))
	h.WriteFile("/etc/rollcall/app.yaml", 0o644,
		[]byte("service: app\nport: 9000\nready-timeout: 1s\ndrain-timeout: 1s\nprogram: [/srv/app.sh]\n"))
	h.Sh("ip link set lo up; systemctl daemon-reload\n" +
		"systemd-run --unit eds rollcall eds --ip 127.0.0.1 --data-dir /run/eds --joined /run/eds-machine")
	h.Eventually("the machine has joined", func(ctx context.Context) error {
		_, err := h.Machine.Run(ctx, "sh", "-ec", "line=$(rollcall invite --joined /run/eds-machine); $line")
		return err
	})
	currentKey := h.Sh("tail -n 1 /etc/rollcall/machine/gossip.key")

	// As at boot, the timer and the application start in one transaction.
	h.WriteFile("/etc/systemd/system/boot.target", 0o644, []byte("[Unit]\nWants=rollcall-renew.timer rollcall@app.service\n"))
	boot := func() (keyAtStart string) {
		return h.Sh(`systemctl stop boot.target rollcall@app rollcall-renew.timer rollcall-renew.service
systemctl reset-failed
rollcall keygen gossip >/etc/rollcall/machine/gossip.key
systemctl start boot.target
curl -sS 127.0.0.1:9000/key`)
	}
	h.Eventually("the application starts with the current key", func(context.Context) error {
		if key := boot(); key != currentKey {
			return fmt.Errorf("it started with the key %s, want %s", key, currentKey)
		}
		return nil
	})
	h.Sh("systemctl kill --signal STOP eds")
	if key := boot(); key == currentKey || h.Property("rollcall-renew.service", "Result") != "timeout" {
		t.Errorf("with the server paused, the renewal should time out and leave the old key, but the key is %s", key)
	}
}
