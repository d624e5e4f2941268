//go:build long

package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"
)

func TestLongWatchdogRestartsWhatHangsAndNothingElse(t *testing.T) {
	const (
		watchdog = 12 * time.Second
		short    = time.Second // A heartbeat leaves two thirds of the period, so the machine may stall for 7 s more.
	)
	h := newHost(t, true)
	h.sh("ip link set lo up")
	units := []string{"rollcall-eds", "rollcall@example"}
	for file, unit := range map[string]string{"eds": "rollcall-eds.service", "example": "rollcall@.service"} {
		h.write("/etc/rollcall/"+file+".yaml", 0o644, mustFunc(os.ReadFile("../packaging/config/"+file+".yaml"))(t))
		h.write("/etc/systemd/system/"+unit+".d/watchdog.conf", 0o644, fmt.Appendf(nil, "[Service]\nWatchdogSec=%d\n", int(watchdog.Seconds())))
	}
	h.sh("systemctl daemon-reload")
	pids := make(map[string]string)
	for _, unit := range units {
		h.sh("systemctl start " + unit)
		pids[unit] = h.property(unit, "MainPID")
	}
	all := pids[units[0]] + " " + pids[units[1]]

	h.sh(fmt.Sprintf("kill -STOP %s; sleep %v; kill -CONT %[1]s", all, short.Seconds()))
	must(t, 0, h.Pause(short))
	time.Sleep(watchdog + time.Second) // No unit may be restarted within a full watchdog period.
	for _, unit := range units {
		if pid := h.property(unit, "MainPID"); pid != pids[unit] {
			t.Errorf("%s was restarted after a short pause", unit)
		}
	}

	h.sh("kill -STOP " + all)
	for _, unit := range units {
		h.sh(fmt.Sprintf("until [ $(systemctl show --value -p NRestarts %s) = 1 ] && systemctl is-active %[1]s; do sleep 0.1; done", unit))
	}
	h.sh("until rollcall hosts | grep 127.0.0.1:9000; do sleep 0.1; done")
}

func TestLongTenRestartsLoseNoRequest(t *testing.T) {
	t.Parallel()
	h := newHost(t, false)
	h.serve(10)
	h.sh("for i in $(seq 10); do echo 'ready: serving' >>/etc/rollcall/app$i.yaml; done; systemctl start $(seq -f rollcall@app%g 10)")
	load := h.load()
	start := time.Now()
	said := mustFunc(h.Machine.Run(testContext(t, 3*waitTimeout), "rollcall", "rolling-restart", "rollcall@*"))(t)
	t.Logf("ten restarts took %v\n%s", time.Since(start), said)
	h.assertNoFailures(load)
}
