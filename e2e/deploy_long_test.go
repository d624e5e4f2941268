//go:build long

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
)

// bare boots a machine without rollcall, with a network of its own, as soon as no other test has one,
// and returns it with what runs a line of a shell there.
func bare(t *testing.T) (m *systemdhost.Machine, sh func(line string) string) {
	t.Helper()
	systemds.Lock()
	t.Cleanup(systemds.Unlock)
	m, err := systemdhost.Boot(testContext(t, waitTimeout), systemdhost.Options{Dir: t.TempDir(), PrivateNetwork: true})
	must(t, m, err)
	t.Cleanup(func() { m.Kill() })
	sh = func(line string) string {
		t.Helper()
		out, err := m.Run(testContext(t, waitTimeout), "sh", "-ec", "cd /root\n"+line)
		return strings.TrimSpace(must(t, out, err))
	}
	sh("ip link set lo up")
	return m, sh
}

// TestLongInstalledByHand has the addresses and the files of the page on one machine.
func TestLongInstalledByHand(t *testing.T) {
	t.Parallel()
	m, sh := bare(t)
	for _, name := range []string{"rollcall", "rollcall-eds"} {
		must(t, 0, m.Write(testContext(t, waitTimeout), "/root/bin/"+name, 0o755, mustFunc(os.ReadFile(filepath.Join(filepath.Dir(binary), name)))(t)))
	}
	for _, name := range []string{"config/eds.yaml", "config/agent.yaml", "systemd/rollcall-agent.service", "systemd/rollcall-eds.service", "systemd/rollcall@.service"} {
		must(t, 0, m.Write(testContext(t, waitTimeout), "/root/packaging/"+name, 0o644, mustFunc(os.ReadFile("../packaging/"+name))(t)))
	}
	sh(codeBlockWith(t, installationReference, "sh", "useradd"))
	sh("systemctl start rollcall-eds rollcall-agent; rollcall ping")

	sh("for i in 5 7; do ip address add 10.0.0.$i/32 dev lo; done")
	sh("umask 027; rollcall keygen gossip >/etc/rollcall/gossip.key; chgrp rollcall /etc/rollcall/gossip.key")
	must(t, 0, m.Write(testContext(t, waitTimeout), "/etc/rollcall/eds.yaml", 0o644, []byte(codeBlockWith(t, ownKeysReference, "yaml", "near: zone"))))
	sh("systemctl reload rollcall-eds")
	check := commandsStarting(t, deployPage, "rollcall eds --config")[0]
	printed(t, deployPage, check).check(t, sh(check))
	sh(commandsStarting(t, deployPage, "systemctl restart")[0])
	sh(commandsStarting(t, installationReference, "runuser")[0])

	// The page assumes a machine that has joined, which would have saved these settings.
	const saved = "\naddress: 10.0.0.7\njoin: [10.0.0.5, 10.0.0.6]\ngossip-key-file: /etc/rollcall/gossip.key\n"
	must(t, 0, m.Write(testContext(t, waitTimeout), "/etc/rollcall/web.yaml", 0o644, []byte(codeBlockWith(t, systemdPage, "yaml", "service: web")+saved)))
	must(t, 0, m.Write(testContext(t, waitTimeout), "/srv/web/server", 0o755, []byte("#!/bin/sh\ncd /srv/web; exec python3 -m http.server $2\n")))
	sh("touch /srv/web/healthz; systemctl start rollcall@web")
	sh("for i in 1 2; do sed s/9000/900$i/ /etc/rollcall/web.yaml >/etc/rollcall/web$i.yaml; systemctl start rollcall@web$i; done")
	sh(commandsStarting(t, systemdPage, "rollcall rolling-restart")[0])
	sh("until [ $(rollcall hosts | grep -c '10.0.0.7:900[012] *up ') = 3 ]; do sleep 0.1; done")
}
