package install

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
)

// bootEmptyMachine boots a machine without rollcall, with a network of its own, as soon as no other test has one,
// and returns it with what runs a line of a shell there.
func bootEmptyMachine(t *testing.T) (m *systemdhost.Machine, sh func(line string) string) {
	t.Helper()
	systemd.Reserve(t)
	m = systemd.Boot(t, systemdhost.Options{PrivateNetwork: true})
	sh = func(line string) string {
		t.Helper()
		out, err := m.Run(harness.Context(t), "sh", "-ec", "cd /root\n"+line)
		return strings.TrimSpace(must.Get(out, err)(t))
	}
	sh("ip link set lo up")
	return m, sh
}

// TestReleaseInstallationWithoutPackagesWorksAsDocumented has the addresses and the files of the page on one machine.
func TestReleaseInstallationWithoutPackagesWorksAsDocumented(t *testing.T) {
	harness.Parallel(t)
	m, sh := bootEmptyMachine(t)
	for _, name := range []string{"rollcall", "rollcall-eds"} {
		must.NoError(t, m.Write(harness.Context(t), "/root/bin/"+name, 0o755, harness.ReadFile(t, filepath.Join(filepath.Dir(harness.Binary), name))))
	}
	for _, name := range []string{"config/eds.yaml", "config/agent.yaml", "systemd/rollcall-agent.service", "systemd/rollcall-eds.service", "systemd/rollcall@.service"} {
		must.NoError(t, m.Write(harness.Context(t), "/root/packaging/"+name, 0o644, harness.ReadFile(t, "packaging/"+name)))
	}
	sh(docs.CodeBlockWith(t, docs.InstallPage, "sh", "useradd"))
	sh("systemctl start rollcall-eds rollcall-agent; rollcall ping")

	sh("for i in 5 7; do ip address add 10.0.0.$i/32 dev lo; done")
	sh("umask 027; rollcall keygen gossip >/etc/rollcall/gossip.key; chgrp rollcall /etc/rollcall/gossip.key")
	must.NoError(t, m.Write(harness.Context(t), "/etc/rollcall/eds.yaml", 0o644, []byte(docs.CodeBlockWith(t, docs.OwnKeysSection, "yaml", "near: zone"))))
	sh("systemctl reload rollcall-eds")
	check := docs.Command(t, docs.InstallPage, "rollcall eds --config")
	docs.Printed(t, docs.InstallPage, check).Check(t, sh(check))
	sh(docs.Command(t, docs.InstallPage, "systemctl restart"))
	sh(`rollcall status --all | grep -E '^servers +127\.0\.0\.1:8080 \([^)]+\)'`) // The upgrade steps need the address and version.
	sh(docs.Command(t, docs.InstallPage, "runuser"))

	// The page assumes a machine that has joined, which would have saved these settings.
	const saved = "\naddress: 10.0.0.7\njoin: [10.0.0.5, 10.0.0.6]\ngossip-key-file: /etc/rollcall/gossip.key\n"
	must.NoError(t, m.Write(harness.Context(t), "/etc/rollcall/web.yaml", 0o644, []byte(docs.CodeBlockWith(t, docs.ApplicationsPage, "yaml", "service: web")+saved)))
	must.NoError(t, m.Write(harness.Context(t), "/srv/web/server", 0o755, []byte("#!/bin/sh\ncd /srv/web; exec python3 -m http.server $2\n")))
	sh("touch /srv/web/healthz; systemctl enable --now rollcall@web")
	sh("for i in 1 2; do sed s/9000/900$i/ /etc/rollcall/web.yaml >/etc/rollcall/web$i.yaml; systemctl start rollcall@web$i; done")
	sh(docs.Command(t, docs.ApplicationsPage, "rollcall rolling-restart"))
	sh("until [ $(rollcall hosts | grep -c '10.0.0.7:900[012] *up ') = 3 ]; do sleep 0.1; done")
}
