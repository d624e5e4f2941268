package e2e

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// host is a machine with systemd, whose units run the fleet.
type host struct {
	*harness
	*systemdhost.Machine
}

// systemds is held by the test that has a systemd: two that boot beside each other share cgroups.
var systemds sync.Mutex

// newHost boots a machine with rollcall and its units, in this one's network or in its own, as soon as
// no other test has one.
func newHost(t *testing.T, network bool) *host {
	t.Helper()
	prereq.Program(t, "systemctl", "systemd")
	prereq.Root(t, "boot systemd in namespaces")
	systemds.Lock()
	t.Cleanup(systemds.Unlock)
	m, err := systemdhost.Boot(testContext(t, waitTimeout), systemdhost.Options{Dir: t.TempDir(), PrivateNetwork: network})
	h := &host{Machine: must(t, m, err), harness: newHarness(t)}
	t.Cleanup(func() {
		if t.Failed() {
			out, err := h.Machine.Run(context.Background(), "journalctl", "--no-pager", "-n", "100")
			t.Log(out, err)
		}
		if log := h.Machine.Kill(); t.Failed() {
			t.Log(log)
		}
	})
	for _, name := range []string{"rollcall", "rollcall-eds"} {
		h.write("/usr/bin/"+name, 0o755, mustFunc(os.ReadFile(filepath.Join(filepath.Dir(binary), name)))(t))
	}
	for _, name := range []string{"rollcall-eds.service", "rollcall-agent.service", "rollcall@.service"} {
		h.write("/etc/systemd/system/"+name, 0o644, mustFunc(os.ReadFile("../packaging/systemd/"+name))(t))
	}
	h.sh("useradd --system --user-group rollcall; systemctl daemon-reload")
	return h
}

func (h *host) write(path string, mode fs.FileMode, content []byte) {
	h.t.Helper()
	must(h.t, 0, h.Write(testContext(h.t, waitTimeout), path, mode, content))
}

// sh runs a line of a shell on the machine and returns what it prints.
func (h *host) sh(line string) string {
	h.t.Helper()
	out, err := h.Machine.Run(testContext(h.t, waitTimeout), "sh", "-ec", line)
	return strings.TrimSpace(must(h.t, out, err))
}

// property returns what systemd knows of a unit.
func (h *host) property(unit, name string) string {
	h.t.Helper()
	return h.sh(fmt.Sprintf("systemctl show --value -p %s %s", name, unit))
}

// app writes the file of a program, which rollcall@NAME runs with its port as the last argument.
func (h *host) app(name, program string) {
	h.t.Helper()
	port := mustFunc(localfleet.FreePort())(h.t)
	config := fmt.Sprintf("service: %s\nport: %d\nhealth: /health\njoin: %s\nfleet: %s\ndrain-timeout: 4s\nprogram: [%s, %d]\n",
		h.Service, port, h.Addresses.Gossip, h.Pool, program, port)
	h.write("/etc/rollcall/"+name+".yaml", 0o644, []byte(config))
}

// serve starts an EDS server and an Envoy, whose process it returns, and writes the files of the
// programs app1, app2 and so on.
func (h *host) serve(apps int) (envoy int) {
	h.t.Helper()
	a := h.Addresses
	h.write("/etc/rollcall/eds.yaml", 0o644, fmt.Appendf(nil, "http: %s\nxds: %s\ngossip: %s\nfleet: %s\ndata-dir: /var/lib/rollcall\n", a.HTTP, a.XDS, a.Gossip, h.Pool))
	h.sh("systemctl start rollcall-eds")
	h.eventually("the EDS server is ready", h.API.Ready)
	envoy = childOf(h.t, h.envoy("delta-ads").PID())
	program := strings.Replace(pythonServer, `b"python"`, `os.environ["ROLLCALL_ID"].encode()`, 1)
	h.write("/srv/app.py", 0o644, []byte(program))
	for i := range apps {
		h.app(fmt.Sprintf("app%d", i+1), "python3, /srv/app.py")
	}
	return envoy
}

func TestUnitsMeanWhatSystemdShows(t *testing.T) {
	t.Parallel()
	h := newHost(t, false)
	envoy := h.serve(3)
	h.sh("echo 'ready: serving' >>/etc/rollcall/app1.yaml") // by default it may be in the pool and not yet in service
	start := time.Now()
	h.sh("systemctl start rollcall@app1")
	t.Log("started after", time.Since(start))
	if s, err := h.API.Service(testContext(t, waitTimeout), h.Service); err != nil || len(s.Hosts) != 1 || !s.Hosts[0].Served {
		t.Errorf("started, but the EDS server has %+v, %v", s, err)
	}
	h.sh("systemctl start rollcall@app2 rollcall@app3")
	h.awaitServedCount(h.Service, 3)

	t.Run("a restart of one after the other loses no request", func(t *testing.T) {
		load := h.load()
		start := time.Now()
		said := h.sh("rollcall rolling-restart 'rollcall@*'")
		t.Log("three restarts took", time.Since(start))
		h.assertNoFailures(load)
		for i, line := range strings.Split(said, "\n") {
			if want := fmt.Sprintf("%d of 3: rollcall@app%[1]d.service started after ", i+1); !strings.HasPrefix(line, want) {
				t.Errorf("it says %q, want %q", line, want)
			}
		}
	})
	h.write("/etc/systemd/system/rollcall@.service.d/short.conf", 0o644, []byte("[Service]\nTimeoutStopSec=1\nRestart=no\n"))
	h.sh("systemctl daemon-reload")
	t.Run("a drain has more time than the unit gives", func(t *testing.T) {
		must(t, 0, syscall.Kill(envoy, syscall.SIGSTOP)) // so that it acknowledges nothing
		start := time.Now()
		h.sh("systemctl stop rollcall@app1")
		took := time.Since(start)
		must(t, 0, syscall.Kill(envoy, syscall.SIGCONT))
		if result := h.property("rollcall@app1", "Result"); took < 3*time.Second || result != "success" {
			t.Errorf("it was stopped after %s: %s", took, result)
		}
	})
	t.Run("the exit code of the program arrives", func(t *testing.T) {
		h.app("app2", "sh, -c, exit 7")
		h.sh("systemctl restart rollcall@app2 || true")
		if code := h.property("rollcall@app2", "ExecMainStatus"); code != "7" {
			t.Errorf("exit code %s, want 7", code)
		}
	})
	t.Run("a rolling restart stops at the first that fails", func(t *testing.T) {
		const pid = "rollcall@app3"
		before := h.property(pid, "MainPID")
		said := h.sh("rollcall rolling-restart 'rollcall@app*' 2>&1 || echo code $?")
		for _, want := range []string{
			"1 of 2: rollcall@app2.service failed\n", "journalctl", "Not restarted: rollcall@app3.service\n",
			"To continue: rollcall rolling-restart 'rollcall@app2.service' 'rollcall@app3.service'\ncode 1",
		} {
			if !strings.Contains(said, want) {
				t.Errorf("it does not say %q:\n%s", want, said)
			}
		}
		if after := h.property(pid, "MainPID"); after != before {
			t.Errorf("the next one was restarted: %s, then %s", before, after)
		}
		h.sh("systemctl stop rollcall@app2; sed -i 's/^service: .*/service: unused/' /etc/rollcall/app1.yaml; echo 'ready-timeout: 100ms' >>/etc/rollcall/app1.yaml")
		h.sh("systemctl start rollcall@app1")
		// rolling-restart prints the unit's status when this timeout ends. The unit needs time to join the pool first.
		h.sh("sed -i 's/^ready-timeout: .*/ready-timeout: 8s/' /etc/rollcall/app1.yaml")
		said = h.sh("rollcall rolling-restart rollcall@app1 'rollcall@app[3]' 2>&1 || true")
		if !strings.Contains(said, "it runs, but does not serve yet: waiting for the first Envoy") {
			t.Errorf("no Envoy has the first one, and it says %s", said)
		}
		if said := h.sh("rollcall rolling-restart 'nothing@*' 2>&1 || echo code $?"); !strings.HasSuffix(said, "code 3") {
			t.Errorf("it says %q where nothing matches", said)
		}
		if said := h.sh("rollcall rolling-restart rollcall@app3 --dry-run"); said != "rollcall@app3.service" || h.property(pid, "MainPID") != before {
			t.Errorf("a dry run says %q", said)
		}
	})
}

func TestUnitsStartHoweverLongItTakes(t *testing.T) {
	t.Parallel()
	h := newHost(t, true)
	h.write("/etc/rollcall/eds.yaml", 0o644, []byte("http: 10.0.0.5:8080\ndata-dir: /var/lib/rollcall\ninsecure: true\n"))
	h.write("/etc/rollcall/web.yaml", 0o644, []byte("service: web\nport: 9000\nprogram: [sh, -c, ip address | grep 10.0.0.5 && sleep 4 && exec python3 -m http.server 9000]\n"))
	units := []string{"rollcall-eds", "rollcall@web"}
	for _, unit := range units {
		h.write("/etc/systemd/system/"+unit+".service.d/short.conf", 0o644, []byte("[Service]\nRestartSec=100ms\nTimeoutStartSec=2\n"))
	}
	h.sh("systemctl daemon-reload; systemctl start --no-block " + strings.Join(units, " "))
	for _, unit := range units { // systemd gives up after five starts within ten seconds, unless a unit says otherwise
		h.sh(fmt.Sprintf("until [ $(systemctl show --value -p NRestarts %s) -gt 5 ]; do if systemctl is-failed %[1]s; then exit 1; fi; sleep 0.1; done", unit))
		if next := h.property(unit, "RestartUSecNext"); next == "100ms" { // "" before systemd 254
			t.Errorf("the pauses between the starts of %s do not grow", unit)
		}
	}
	h.sh("ip address add 10.0.0.5/32 dev lo; until rollcall hosts --server 10.0.0.5 | grep 127.0.0.1:9000; do sleep 0.1; done")
	serious := h.sh("journalctl -o cat -p warning -u rollcall-eds")
	if !strings.Contains(serious, "level=WARN") || !strings.Contains(serious, "rollcall: --http") || strings.Contains(serious, "level=INFO") {
		t.Errorf("of warnings and errors the journal has\n%s", serious)
	}
}
