package install

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
)

// writeAppConfig writes the file of a program, which rollcall@NAME runs with its port as the last argument.
func writeAppConfig(h *systemd.Host, name, program string) {
	h.T.Helper()
	port := harness.FreePort(h.T)
	config := fmt.Sprintf("service: %s\nport: %d\nhealth: /health\njoin: %s\nfleet: %s\ndrain-timeout: 4s\nprogram: [%s, %d]\n",
		h.Service, port, h.Addresses.Gossip, h.Pool, program, port)
	h.WriteFile("/etc/rollcall/"+name+".yaml", 0o644, []byte(config))
}

// startFleetUnits starts an EDS server and an Envoy, whose process it returns, and writes the files of the
// programs app1, app2 and so on.
func startFleetUnits(h *systemd.Host, apps int) (envoy int) {
	h.T.Helper()
	a := h.Addresses
	h.WriteFile("/etc/rollcall/eds.yaml", 0o644, fmt.Appendf(nil, "http: %s\nxds: %s\ngossip: %s\nfleet: %s\ndata-dir: /var/lib/rollcall\n", a.HTTP, a.XDS, a.Gossip, h.Pool))
	h.Sh("systemctl start rollcall-eds")
	h.Eventually("the EDS server is ready", h.API.Ready)
	envoy = harness.ChildOf(h.T, h.AddEnvoy("delta-ads").PID())
	program := strings.Replace(harness.PythonServer, `b"python"`, `os.environ["ROLLCALL_ID"].encode()`, 1)
	h.WriteFile("/srv/app.py", 0o644, []byte(program))
	for i := range apps {
		writeAppConfig(h, fmt.Sprintf("app%d", i+1), "python3, /srv/app.py")
	}
	return envoy
}

func TestUnitStatesReflectReadinessAndDraining(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewHost(t, false)
	h.Sh("findmnt -n -O ro /proc/sys/net") // The machine shares the real network, whose settings it must not change.
	envoy := startFleetUnits(h, 3)
	h.Sh("echo 'ready: serving' >>/etc/rollcall/app1.yaml") // by default it may be in the pool and not yet in service
	start := time.Now()
	h.Sh("systemctl start rollcall@app1")
	t.Log("started after", time.Since(start))
	if s, err := h.API.Service(harness.Context(t), h.Service); err != nil || len(s.Hosts) != 1 || !s.Hosts[0].Served {
		t.Errorf("started, but the EDS server has %+v, %v", s, err)
	}
	h.Sh("systemctl start rollcall@app2 rollcall@app3")
	h.AwaitServedCount(h.Service, 3)

	t.Run("a restart of one after the other loses no request", func(t *testing.T) {
		load := h.StartLoad()
		start := time.Now()
		said := h.Sh("rollcall rolling-restart --ignore-failing-requests 'rollcall@*'") // The watch would add 30 s.
		t.Log("three restarts took", time.Since(start))
		h.AssertNoFailures(load)
		for i, line := range strings.Split(said, "\n") {
			if want := fmt.Sprintf("%d of 3: rollcall@app%[1]d.service started after ", i+1); !strings.HasPrefix(line, want) {
				t.Errorf("it says %q, want %q", line, want)
			}
		}
	})
	h.WriteFile("/etc/systemd/system/rollcall@.service.d/short.conf", 0o644, []byte("[Service]\nTimeoutStopSec=1\nRestart=no\n"))
	h.Sh("systemctl daemon-reload")
	t.Run("a drain has more time than the unit gives", func(t *testing.T) {
		must.NoError(t, syscall.Kill(envoy, syscall.SIGSTOP)) // so that it acknowledges nothing
		start := time.Now()
		h.Sh("systemctl stop rollcall@app1")
		took := time.Since(start)
		must.NoError(t, syscall.Kill(envoy, syscall.SIGCONT))
		if result := h.Property("rollcall@app1", "Result"); took < 3*time.Second || result != "success" {
			t.Errorf("it was stopped after %s: %s", took, result)
		}
	})
	t.Run("the exit code of the program arrives", func(t *testing.T) {
		writeAppConfig(h, "app2", "sh, -c, exit 7")
		h.Sh("systemctl restart rollcall@app2 || true")
		if code := h.Property("rollcall@app2", "ExecMainStatus"); code != "7" {
			t.Errorf("exit code %s, want 7", code)
		}
	})
	t.Run("a rolling restart stops at the first that fails", func(t *testing.T) {
		const pid = "rollcall@app3"
		before := h.Property(pid, "MainPID")
		said := h.Sh("rollcall rolling-restart 'rollcall@app*' 2>&1 || echo code $?")
		for _, want := range []string{
			"1 of 2: rollcall@app2.service failed\n", "journalctl", "Not restarted: rollcall@app3.service\n",
			"To continue: rollcall rolling-restart 'rollcall@app2.service' 'rollcall@app3.service'\ncode 1",
		} {
			if !strings.Contains(said, want) {
				t.Errorf("it does not say %q:\n%s", want, said)
			}
		}
		if after := h.Property(pid, "MainPID"); after != before {
			t.Errorf("the next one was restarted: %s, then %s", before, after)
		}
		h.Sh("systemctl stop rollcall@app2; sed -i 's/^service: .*/service: unused/' /etc/rollcall/app1.yaml; echo 'ready-timeout: 100ms' >>/etc/rollcall/app1.yaml")
		h.Sh("systemctl start rollcall@app1")
		// rolling-restart prints the unit's status when this timeout ends. The unit needs time to join the pool first.
		h.Sh("sed -i 's/^ready-timeout: .*/ready-timeout: 8s/' /etc/rollcall/app1.yaml")
		said = h.Sh("rollcall rolling-restart rollcall@app1 'rollcall@app[3]' 2>&1 || true")
		if !strings.Contains(said, "it runs, but does not serve yet: waiting for the first Envoy") {
			t.Errorf("no Envoy has the first one, and it says %s", said)
		}
		if said := h.Sh("rollcall rolling-restart 'nothing@*' 2>&1 || echo code $?"); !strings.HasSuffix(said, "code 3") {
			t.Errorf("it says %q where nothing matches", said)
		}
		if said := h.Sh("rollcall rolling-restart rollcall@app3 --dry-run"); said != "rollcall@app3.service" || h.Property(pid, "MainPID") != before {
			t.Errorf("a dry run says %q", said)
		}
	})
}

func TestUnitsStartHoweverLongItTakes(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewHost(t, true)
	h.WriteFile("/etc/rollcall/eds.yaml", 0o644, []byte("http: 10.0.0.5:8080\ndata-dir: /var/lib/rollcall\ninsecure: true\n"))
	h.WriteFile("/etc/rollcall/web.yaml", 0o644, []byte("service: web\nport: 9000\nprogram: [sh, -c, ip address | grep 10.0.0.5 && sleep 4 && exec python3 -m http.server 9000]\n"))
	units := []string{"rollcall-eds", "rollcall@web"}
	for _, unit := range units {
		h.WriteFile("/etc/systemd/system/"+unit+".service.d/short.conf", 0o644, []byte("[Service]\nRestartSec=100ms\nTimeoutStartSec=2\n"))
	}
	h.Sh("systemctl daemon-reload; systemctl start --no-block " + strings.Join(units, " "))
	for _, unit := range units { // systemd gives up after five starts within ten seconds, unless a unit says otherwise
		h.Sh(fmt.Sprintf("until [ $(systemctl show --value -p NRestarts %s) -gt 5 ]; do if systemctl is-failed %[1]s; then exit 1; fi; sleep 0.1; done", unit))
		if next := h.Property(unit, "RestartUSecNext"); next == "100ms" { // "" before systemd 254
			t.Errorf("the pauses between the starts of %s do not grow", unit)
		}
	}
	h.Sh("ip address add 10.0.0.5/32 dev lo; until rollcall hosts --server 10.0.0.5 | grep 127.0.0.1:9000; do sleep 0.1; done")
	serious := h.Sh("journalctl -o cat -p warning -u rollcall-eds")
	if !strings.Contains(serious, "level=WARN") || !strings.Contains(serious, "rollcall: --http") || strings.Contains(serious, "level=INFO") {
		t.Errorf("of warnings and errors the journal has\n%s", serious)
	}
}
