package systemd

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// Host is a machine with systemd, whose units run the fleet.
type Host struct {
	*harness.Fleet
	*systemdhost.Machine
}

// NewHost boots a machine that has rollcall and its units, once no other test has one.
func NewHost(t *testing.T, privateNetwork bool) *Host {
	t.Helper()
	Reserve(t)
	h := &Host{Machine: Boot(t, systemdhost.Options{PrivateNetwork: privateNetwork}), Fleet: harness.New(t)}
	for _, name := range []string{"rollcall", "rollcall-eds"} {
		h.WriteFile("/usr/bin/"+name, 0o755, harness.ReadFile(t, filepath.Join(filepath.Dir(harness.Binary), name)))
	}
	for _, name := range []string{"rollcall-eds.service", "rollcall-agent.service", "rollcall@.service"} {
		h.WriteFile("/etc/systemd/system/"+name, 0o644, harness.ReadFile(t, "packaging/systemd/"+name))
	}
	h.Sh("useradd --system --user-group rollcall; systemctl daemon-reload")
	return h
}

// WriteFile creates a file on the machine.
func (h *Host) WriteFile(path string, mode fs.FileMode, content []byte) {
	h.T.Helper()
	must.NoError(h.T, h.Write(harness.Context(h.T), path, mode, content))
}

// Sh runs a line of a shell on the machine and returns what it prints.
func (h *Host) Sh(line string) string {
	h.T.Helper()
	out, err := h.Machine.Run(harness.Context(h.T), "sh", "-ec", line)
	return strings.TrimSpace(must.Get(out, err)(h.T))
}

// SlowSh is like [Host.Sh] for a command that may take minutes.
func (h *Host) SlowSh(line string) {
	h.T.Helper()
	must.Get(h.Machine.Run(harness.ContextFor(h.T, 3*harness.Timeout), "sh", "-ec", line))(h.T)
}

// Property returns what systemd knows of a unit.
func (h *Host) Property(unit, name string) string {
	h.T.Helper()
	return h.Sh(fmt.Sprintf("systemctl show --value -p %s %s", name, unit))
}

// AwaitInService waits until a service has the given number of endpoints in service.
func (h *Host) AwaitInService(service string, endpoints int) {
	h.T.Helper()
	h.Sh(fmt.Sprintf(`until [ "$(rollcall hosts %s 2>/dev/null | grep -c ' up .* yes ')" = %d ]; do sleep 0.05; done`, service, endpoints))
}

// NewPodmanHost boots a machine at 10.0.0.5 that has an EDS server, and a container engine with the image my/shop: an
// HTTP server on port 8080. Podman takes the commands of Docker.
func NewPodmanHost(t *testing.T) *Host {
	t.Helper()
	prereq.Program(t, "podman", "podman")
	program := filepath.Join(t.TempDir(), "program")
	harness.GoBuild(t, "internal/agent/containers/testdata/program", program)
	h := NewHost(t, true)
	h.WriteFile("/root/shop/program", 0o755, harness.ReadFile(t, program))
	// Podman's own cgroups need a capability that this machine may lack.
	h.WriteFile("/etc/containers/containers.conf", 0o644, []byte("[containers]\ncgroups = \"disabled\"\n"))
	h.Sh(`ip link set lo up; ip address add 10.0.0.5/32 dev lo
ln -sf podman /usr/bin/docker; mkdir -p /var/lib/containers
mount -t tmpfs tmpfs /var/lib/containers
systemctl start podman.socket
printf 'FROM scratch\nCOPY program /\nEXPOSE 8080\nENTRYPOINT ["/program"]\n' |
	docker build --quiet --tag my/shop --file - /root/shop
mkdir -p /etc/rollcall; cd /etc/rollcall; umask 027; rollcall keygen gossip >gossip.key
chgrp rollcall gossip.key; ln -s $PWD/gossip.key /root
systemd-run --quiet -E ROLLCALL_DATA_DIR=/root/data rollcall eds --gossip 10.0.0.5:7946 --gossip-key-file /root/gossip.key
until rollcall ping; do sleep 0.1; done`)
	h.StartTwinUnit("--gossip-key-file /root/gossip.key")
	return h
}

// OnPodmanHost adapts a command of the manual to the machine of NewPodmanHost.
func OnPodmanHost(command string) string {
	return strings.ReplaceAll(command, "10.0.0.7", "10.0.0.5")
}

// StartTwinUnit starts a twin of the EDS server at 10.0.0.5 if the test needs one. See [harness.NeedsTwin].
func (h *Host) StartTwinUnit(flags string) {
	h.T.Helper()
	if harness.NeedsTwin(h.T) {
		h.Sh("systemd-run --quiet rollcall eds --data-dir /root/twin --join 10.0.0.5 --gossip 10.0.0.5:7900 " +
			"--http 127.0.0.1:8081 --xds 127.0.0.1:18001 " + flags)
		h.Sh("until rollcall ping --server 127.0.0.1:8081; do sleep 0.1; done")
	}
}
