package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// The addresses in the examples.
const exampleFirst, exampleSecond, exampleWeb = "10.0.0.5", "10.0.0.6", "10.0.0.7"

// exampleMachines are three empty machines with systemd on one network.
type exampleMachines struct {
	*lan.Machines
	machines map[string]*systemdhost.Machine
}

func bootExampleMachines(t *testing.T) exampleMachines {
	prereq.Program(t, "systemctl", "systemd")
	rollcallDeb(t) // Other tests wait while this one has machines, so the packages are built first.
	envoyDeb(t)
	systemd.Reserve(t)
	e := exampleMachines{lan.New(t, exampleFirst, exampleSecond, exampleWeb), map[string]*systemdhost.Machine{}}
	for i, host := range []string{exampleFirst, exampleSecond, exampleWeb} {
		e.machines[host] = systemd.Boot(t, systemdhost.Options{Network: e.Network.Namespace(e.Index[host])})
		e.sh(host, fmt.Sprintf("hostname machine-%d; rm -f /var/lib/man-db/auto-update", i))
	}
	return e
}

func (e exampleMachines) sh(host, lines string) string {
	e.T.Helper()
	out, err := e.machines[host].Run(harness.ContextFor(e.T, 3*harness.Timeout), "sh", "-ec", e.Renames.Replace(lines))
	return strings.TrimSpace(must.Get(out, err)(e.T))
}

// awaitApplication waits until both EDS servers serve the application.
func (e exampleMachines) awaitApplication() {
	e.T.Helper()
	for _, server := range []string{exampleFirst, exampleSecond} {
		e.sh(server, "until rollcall hosts 2>&1 | grep '10.0.0.7:9000 *up '; do sleep 0.2; done")
	}
}

// The application's machine has its units running before it joins, as with an image and cloud-init.
func TestReleaseExampleOfSeveralHostsWorksInAnyOrder(t *testing.T) {
	harness.Parallel(t)
	e := bootExampleMachines(t)
	for host, m := range e.machines {
		copyPackages(t, m, "/root")
		e.sh(host, "dpkg -i /root/*.deb")
	}
	commands := docs.Commands(t, docs.HostsExample)
	if len(commands) != 6 {
		t.Fatalf("the example has the commands %q, want six", commands)
	}
	found, inviteServer, inviteWeb, setUp, startApp, request := commands[0], commands[1], commands[2], commands[3], commands[4], commands[5]

	copyToMachine(t, e.machines[exampleWeb], "/etc/rollcall", "examples/hosts/web.yaml")
	e.sh(exampleWeb, "systemctl start rollcall-agent rollcall-envoy; "+startApp)
	const processes = "systemctl show -p MainPID rollcall@web rollcall-agent rollcall-envoy"
	before := e.sh(exampleWeb, processes)

	e.sh(exampleFirst, found)
	e.sh(exampleSecond, e.sh(exampleFirst, inviteServer+" --yes 2>/dev/null")+"; "+setUp)
	e.sh(exampleWeb, e.sh(exampleFirst, inviteWeb+" 2>/dev/null"))
	e.awaitApplication()
	e.sh(exampleFirst, "until rollcall members | grep agent | grep 10.0.0.7; do sleep 0.2; done")
	for _, host := range []string{exampleFirst, exampleWeb} {
		e.sh(host, "until "+request+"; do sleep 0.2; done")
	}
	e.sh(exampleWeb, setUp)
	if after := e.sh(exampleWeb, "systemctl is-active --quiet rollcall@web; "+processes); after != before {
		t.Errorf("a process has exited: before the join\n%s\nand after it\n%s", before, after)
	}

	// An application on an EDS server's machine cannot read the CA's key.
	e.sh(exampleFirst, `systemctl start rollcall@example
test -s /etc/rollcall/machine/authority
nsenter -m -t $(systemctl show --value -p MainPID rollcall@example) test ! -s /etc/rollcall/machine/authority`)

	// The journal says why a renewal has failed.
	for _, server := range []string{exampleFirst, exampleSecond} {
		e.sh(server, "systemctl stop rollcall-eds")
	}
	e.sh(exampleWeb, `systemctl start rollcall-renew || true
until journalctl -t rollcall | grep 'if the server has moved'; do sleep 0.2; done`)
}

// fakeSSH enters the machine whose process ID is in the file that is named after the host. Ansible passes the host and
// the command as the last two arguments.
const fakeSSH = `#!/bin/bash
pid=$(cat "$(dirname "$0")/${@: -2:1}.pid") || exit 255
exec nsenter --target "$pid" --all --root --wd env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 sh -c "${@: -1}"
`

func TestReleaseExampleForAnsibleFoundsOnlyOneFleet(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "ansible-playbook", "ansible-core")
	e, dir := bootExampleMachines(t), t.TempDir()
	write := func(name, content string) {
		must.NoError(t, harness.WriteScript(filepath.Join(dir, name), []byte(content)))
	}
	connect := func(host string) { write(e.Addr(host)+".pid", fmt.Sprint(e.machines[host].PID())) }
	must.NoError(t, os.CopyFS(dir, os.DirFS("examples/ansible")))
	must.NoError(t, os.Symlink(rollcallDeb(t), filepath.Join(dir, "rollcall.deb")))
	must.NoError(t, os.Symlink(envoyDeb(t), filepath.Join(dir, "rollcall-envoy.deb")))
	inventory := string(harness.ReadFile(t, "examples/ansible/inventory.yaml"))
	write("inventory.yaml", e.Renames.Replace(strings.Replace(inventory, "    10.0.0.8:\n", "", 1)))
	write("ssh", fakeSSH)
	play := func(hosts string) (string, error) {
		cmd := exec.CommandContext(harness.ContextFor(t, 10*harness.Timeout), "ansible-playbook", "-i", "inventory.yaml", "site.yaml",
			"--limit", e.Renames.Replace(hosts), "-e", "ansible_python_interpreter=/usr/bin/python3 ansible_become=false")
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "HOME="+dir, "ANSIBLE_SSH_EXECUTABLE="+dir+"/ssh",
			"ANSIBLE_SSH_TRANSFER_METHOD=piped", "ANSIBLE_PIPELINING=1", "ANSIBLE_SSH_ARGS=-C")
		out, err := cmd.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%w\n%s", err, out)
		}
		return string(out), err
	}

	connect(exampleFirst)
	if out, err := play(exampleFirst); err == nil || !strings.Contains(out, "No reachable EDS server has a fleet") {
		t.Fatalf("the second server is unreachable, and the playbook says %v\n%s", err, out)
	}
	connect(exampleSecond)
	connect(exampleWeb)
	must.Get(play("all"))(t)
	e.awaitApplication()
	if out := must.Get(play(exampleFirst))(t); !strings.Contains(out, "changed=0") {
		t.Errorf("the first server needs no change, but the playbook says\n%s", out)
	}

	const showCA = "cat /etc/rollcall/machine/ca.pem"
	ca := e.sh(exampleFirst, showCA)
	e.sh(exampleFirst, "dpkg --purge rollcall; rm -rf /etc/rollcall")
	if out := must.Get(play("all"))(t); strings.Count(out, "changed=0") != 2 {
		t.Errorf("only the first server needs a change, but the playbook says\n%s", out)
	}
	if e.sh(exampleFirst, showCA) != ca {
		t.Error("the rebuilt server has founded a second fleet")
	}
	e.awaitApplication()
}
