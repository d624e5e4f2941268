package install

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

// signalEnvoy returns a script that sends a signal to Envoy alone, and waits until systemd has started its unit again.
func signalEnvoy(unit, signal string) string {
	return "unit=" + unit + " signal=" + signal + `
		show() { systemctl show --value -p $1 $unit; }
		before=$(show NRestarts)
		kill -$signal $(systemctl status --full $unit | sed -n 's|^[^0-9]*\([0-9]*\) [^ ]*/envoy --config-path.*|\1|p')
		until [ $(show NRestarts) != $before ] && [ $(show SubState) = running ]; do sleep 0.2; done`
}

func TestReleaseUnitRestartsATerminatedEnvoyThatTheLastReleaseStarted(t *testing.T) {
	harness.Parallel(t)
	oldDeb := lastReleaseDeb(t)
	envoyDeb(t) // Other tests wait while this one has a machine, so everything is built first.
	m, sh := bootEmptyMachine(t)
	copyPackages(t, m, "/root")
	copyToMachine(t, m, "/root/old", oldDeb)
	const awaitEnvoy = "until curl -sf 127.0.0.1:9901/ready; do sleep 0.2; done"
	sh("dpkg -i old/*.deb rollcall-envoy_*.deb; systemctl start rollcall-eds rollcall-envoy; " + awaitEnvoy)

	const mainPID = "systemctl show -p MainPID rollcall-envoy"
	before := sh(mainPID)
	sh("dpkg -i rollcall_*.deb")
	if after := sh(mainPID); after != before {
		t.Fatalf("the upgrade has changed %s to %s", before, after)
	}
	sh(signalEnvoy("rollcall-envoy", "TERM"))
	sh(awaitEnvoy)
}
