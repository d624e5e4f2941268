package manual

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
)

// All commands of the page run, on a machine with the packaged units and the addresses of the page.
func TestReleaseAlertsPageHasCommandsThatRun(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewHost(t, true)
	for _, name := range []string{"examples/prometheus/prometheus.yaml", "packaging/prometheus/rules.yaml"} {
		h.WriteFile("/root/"+name, 0o644, harness.ReadFile(t, name))
	}
	h.WriteFile("/etc/rollcall/eds.yaml", 0o644, []byte("data-dir: /var/lib/rollcall\nhttp: 0.0.0.0:8080\nhttp-host: '*'\nallow-address: 10.0.0.7\ninsecure: true\n"))
	h.WriteFile("/etc/rollcall/web.yaml", 0o644, []byte("service: web\naddress: 10.0.0.7\nport: 9000\ngossip: 127.0.0.1:0\nprogram: [python3, -m, http.server, 9000]\n"))
	h.Sh(`ip link set lo up; for i in 5 6 7; do ip address add 10.0.0.$i/32 dev lo; done
rollcall certs init --dir /etc/rollcall; systemctl start rollcall-eds rollcall@web
systemd-run --quiet rollcall upstream -p 0 --service web --az eu-1b; systemd-run --quiet rollcall upstream -p 0 --service web`)
	h.AwaitInService("web", 3)
	for _, line := range docs.Commands(t, docs.AlertsPage) {
		switch {
		case strings.HasPrefix(line, "prometheus "):
			line += " & until curl -s localhost:9090/api/v1/rules | grep -q RollcallNoServer; do kill -0 $!; sleep 0.1; done; kill $!"
		case strings.HasPrefix(line, "rollcall guards release"): // here there is nothing to release
			line += " 2>&1 | grep 'no guard is active'"
		case line == "rollcall machines": // This fleet has certificates from another CA, so no machine can join it.
			line += " 2>&1 | grep 'has no CA of its own'"
		case line == "rollcall certs list": // For the same reason, it cannot order certificates.
			line += " 2>&1 | grep 'does not order certificates'"
		case strings.HasPrefix(line, "rollcall drain --zone"): // at a terminal it asks
			line += " --yes"
		case strings.HasPrefix(line, "rollcall unpin"):
			line = "rollcall pin web 10.0.0.7:9000 --yes; " + line
		case strings.HasPrefix(line, "rollcall undo"):
			line = strings.Replace(line, "3f2a9c5d71e08b46", `$(rollcall overrides | grep -Eom1 '\b[0-9a-f]{16}\b')`, 1)
		}
		h.Sh("cd /root; " + line)
	}
}
