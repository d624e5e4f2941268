package install

import (
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// switchToPodman asks for no limits that need a cgroup controller or a capability, which a test's machine may lack. It
// shares Docker's runc, because crun needs CAP_SYS_RESOURCE, and uses vfs for the same reason as dockerUnit.
const switchToPodman = `systemctl disable --quiet --now docker; rm -f /run/docker.sock
nft flush ruleset; ip link delete docker0
printf '[containers]\npids_limit = 0\ndefault_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]\n' >/etc/containers/containers.conf
printf '[engine]\nruntime = "runc"\n' >>/etc/containers/containers.conf
printf '[storage]\ndriver = "vfs"\ngraphroot = "/var/lib/podman"\nrunroot = "/run/podman-storage"\n' >/etc/containers/storage.conf
systemctl set-default multi-user.target # The machine boots into this target, and podman-restart belongs to the default.
systemctl enable --quiet --now podman.socket
tar -c release | podman import -c 'ENTRYPOINT ["/release", "1"]' -c 'EXPOSE 8080' - my/shop`

func TestReleaseRebootWithPodmanLosesNoRequestAndRestartsTheContainer(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "podman", "podman")
	f := newRebootedFleet(t)
	f.web2.sh(switchToPodman)
	invitation := strings.Fields(f.web1.sh(f.pageCommand("rollcall invite") + " --yes"))
	f.web2.sh(strings.Replace(f.pageCommand("rollcall join"), "TOKEN", invitation[len(invitation)-1], 1))
	advice := f.web2.sh("rollcall init")
	f.setDNS("shop", publicWeb1, publicWeb2)
	for _, pattern := range []string{`(?s)podman run .*? my/shop`, `systemctl enable --now podman.*`} {
		command := regexp.MustCompile(pattern).FindString(advice)
		if command == "" {
			t.Fatalf("init prints nothing like %s:\n%s", pattern, advice)
		}
		f.web2.sh(command)
	}
	f.awaitBothEndpoints("shop")

	for _, starter := range []string{"podman run", "podman-restart"} {
		// Without the order against podman-restart, only some shutdowns go wrong.
		f.web2.mentions("systemctl show -p ActiveState,Before libpod-$(podman ps -q --no-trunc).scope", "=active", "podman-restart")
		f.withoutFailures("reboot with a container that "+starter+" started", f.web1, func() {
			systemd.ShutDown(t, f.web2.Machine)
			// Unlike a real machine's network, the namespace outlives the reboot.
			f.Script(f.web2.host, "nft flush ruleset; ip link delete $(ip -brief link show type bridge | cut -d ' ' -f 1)")
			must.NoError(t, f.web2.Reboot(harness.ContextFor(t, 3*harness.Timeout)))
			f.awaitBothEndpoints("shop")
			f.awaitAllIsWell()
		})
		harness.AssertContains(t, f.lastStopOfAgent(f.web2), "out_of_service=true finished=true")
	}
}
