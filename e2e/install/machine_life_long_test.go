package install

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
)

// vpnAddress is on the loopback device of a machine's own network namespace, so removing it affects no route.
const vpnAddress = "192.0.2.5"

// rentSiteOnVPN returns a machine that serves the site from one container, which is published on vpnAddress.
func rentSiteOnVPN(t *testing.T) *rentedMachine {
	t.Helper()
	m := rentOneMachine(t, "e2e/testdata/release")
	m.sh("ip address add " + vpnAddress + "/32 dev lo")
	for _, prefix := range []string{"apt install", "rollcall init --ip", "docker run", "rollcall route set"} {
		m.sh(strings.ReplaceAll(docs.Command(t, docs.ProductionPage, prefix), pebble.FirstServer, vpnAddress))
	}
	m.awaitSite(1, time.Now())
	return m
}

func TestReleaseSiteReturnsIfThePrivateAddressComesLate(t *testing.T) {
	harness.Parallel(t)
	m := rentSiteOnVPN(t)

	// The network namespace would outlive a reboot, so the test resets it, and starts the units as a boot does.
	m.sh("systemctl stop rollcall-envoy rollcall-agent rollcall-eds docker; ip address del " + vpnAddress + "/32 dev lo")
	m.mentions("sysctl -qw net.ipv4.ip_nonlocal_bind=0; dpkg -i rollcall_*.deb; sysctl net.ipv4.ip_nonlocal_bind", "bind = 0")
	m.sh(`/lib/systemd/systemd-sysctl --prefix /net/ipv4/ip_nonlocal_bind
		systemctl start docker
		systemctl start --no-block rollcall-eds rollcall-agent rollcall-envoy`)
	m.awaitSuccess("journalctl -u rollcall-eds | grep 'does not have an address'")
	m.awaitSuccess("journalctl -u rollcall-agent | grep 'cannot start without the address'")
	m.assertMemberStartsAfterOptOut()

	m.sh("ip address add " + vpnAddress + "/32 dev lo")
	t.Log("the site was back", m.awaitSite(1, time.Now()), "after the address")
}

// assertMemberStartsAfterOptOut needs a machine that lacks its saved address, and whose kernel allows binding it.
func (m *rentedMachine) assertMemberStartsAfterOptOut() {
	// Only this upstream sees the empty file, so the agent keeps waiting for the address.
	m.sh(`touch empty
		systemd-run --quiet --unit opted-out -p BindReadOnlyPaths=/root/empty:/etc/sysctl.d/60-rollcall-bind.conf \
			-p KillSignal=SIGKILL rollcall upstream --service opted-out -p 9000`)
	m.awaitSuccess("journalctl -u opted-out; ss -Hltn | grep " + vpnAddress + ":9000")
	m.sh("systemctl stop opted-out")
}

func TestReleaseRetiredMachineKeepsNoUnitOrKey(t *testing.T) {
	harness.Parallel(t)
	m := rentSiteOnVPN(t)
	const findKeys = "grep -rlsE 'PRIVATE KEY' /etc/rollcall /var/lib/rollcall* || true"
	output := m.mentions(docs.Command(t, docs.MachinesPage, "rollcall leave"), "DNS", "rollcall-envoy")
	if m.sh(findKeys) == "" {
		t.Error("the search finds no keys even before they are removed")
	}
	for line := range strings.Lines(output) {
		if command, ok := strings.CutPrefix(line, "    "); ok {
			m.sh(command)
		}
	}
	remains := m.sh(findKeys + `
		systemctl list-units --no-legend --state=active 'rollcall*'
		find /etc/systemd/system/*.wants /etc/sysctl.d /var/lib -maxdepth 1 -name '*rollcall*'`)
	if remains != "" {
		t.Errorf("the machine still has:\n%s", remains)
	}
	m.mentions("sysctl net.ipv4.ip_nonlocal_bind", "= 0")
	m.sh("dpkg --purge rollcall rollcall-envoy; test ! -e /usr/bin/rollcall; test ! -e /etc/rollcall/eds.yaml")
}
