package install

import (
	"fmt"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
)

func TestReleaseWatchdogRestartsWhatHangsAndNothingElse(t *testing.T) {
	harness.Parallel(t)
	const (
		watchdog = 12 * time.Second
		short    = time.Second // A heartbeat leaves two thirds of the period, so the machine may stall for 7 s more.
	)
	h := systemd.NewHost(t, true)
	h.Sh("ip link set lo up")
	units := []string{"rollcall-eds", "rollcall@example"}
	for file, unit := range map[string]string{"eds": "rollcall-eds.service", "example": "rollcall@.service"} {
		h.WriteFile("/etc/rollcall/"+file+".yaml", 0o644, harness.ReadFile(t, "packaging/config/"+file+".yaml"))
		h.WriteFile("/etc/systemd/system/"+unit+".d/watchdog.conf", 0o644, fmt.Appendf(nil, "[Service]\nWatchdogSec=%d\n", int(watchdog.Seconds())))
	}
	h.Sh("systemctl daemon-reload")
	pids := make(map[string]string)
	for _, unit := range units {
		h.Sh("systemctl start " + unit)
		pids[unit] = h.Property(unit, "MainPID")
	}
	all := pids[units[0]] + " " + pids[units[1]]

	h.Sh(fmt.Sprintf("kill -STOP %s; sleep %v; kill -CONT %[1]s", all, short.Seconds()))
	must.NoError(t, h.Pause(short))
	time.Sleep(watchdog + time.Second) // No unit may be restarted within a full watchdog period.
	for _, unit := range units {
		if pid := h.Property(unit, "MainPID"); pid != pids[unit] {
			t.Errorf("%s was restarted after a short pause", unit)
		}
	}

	h.Sh("kill -STOP " + all)
	for _, unit := range units {
		h.Sh(fmt.Sprintf("until [ $(systemctl show --value -p NRestarts %s) = 1 ] && systemctl is-active %[1]s; do sleep 0.1; done", unit))
	}
	h.Sh("until rollcall hosts | grep 127.0.0.1:9000; do sleep 0.1; done")
}

func TestReleaseTenRestartsLoseNoRequest(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewHost(t, false)
	startFleetUnits(h, 10)
	h.Sh("for i in $(seq 10); do echo 'ready: serving' >>/etc/rollcall/app$i.yaml; done; systemctl start $(seq -f rollcall@app%g 10)")
	load := h.StartLoad()
	start := time.Now()
	said := must.Get(h.Machine.Run(harness.ContextFor(t, 3*harness.Timeout), "rollcall", "rolling-restart",
		"--server", h.Addresses.HTTP, "rollcall@*"))(t)
	t.Logf("ten restarts took %v\n%s", time.Since(start), said)
	h.AssertNoFailures(load)
}

func TestReleaseCrashLoopOfAUnitIsReportedWithItsJournal(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewHost(t, false)
	startFleetUnits(h, 0)
	writeAppConfig(h, "web", "sh, -c, exit 7")
	h.Sh("systemctl start --no-block rollcall@web")
	h.AwaitOutput(5, []string{"failed to start", "exited with code 7", "journalctl -u rollcall@web.service"}, "status")
}
