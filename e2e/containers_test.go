package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// newEngine boots a machine at 10.0.0.5 that has an EDS server, and a container engine with the image my/shop: an HTTP server
// on port 8080. Podman takes the commands of Docker.
func newEngine(t *testing.T) *host {
	t.Helper()
	prereq.Program(t, "podman", "podman")
	program := filepath.Join(t.TempDir(), "program")
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-ldflags=-w", "-o", program, "../internal/agent/containers/testdata/program")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	mustFunc(build.Output())(t)
	h := newHost(t, true)
	h.write("/root/shop/program", 0o755, mustFunc(os.ReadFile(program))(t))
	// Podman's own groups want a capability that this machine may lack.
	h.write("/etc/containers/containers.conf", 0o644, []byte("[containers]\ncgroups = \"disabled\"\n"))
	h.sh(`ip link set lo up; ip address add 10.0.0.5/32 dev lo
ln -sf podman /usr/bin/docker; mkdir -p /var/lib/containers; mount -t tmpfs tmpfs /var/lib/containers; systemctl start podman.socket
printf 'FROM scratch\nCOPY program /\nEXPOSE 8080\nENTRYPOINT ["/program"]\n' | docker build --quiet --tag my/shop --file - /root/shop
mkdir -p /etc/rollcall; cd /etc/rollcall; umask 027; rollcall keygen gossip >gossip.key; chgrp rollcall gossip.key; ln -s $PWD/gossip.key /root
systemd-run --quiet -E ROLLCALL_DATA_DIR=/root/data rollcall eds --gossip 10.0.0.5:7946 --gossip-key-file /root/gossip.key; until rollcall ping; do sleep 0.1; done`)
	return h
}

// onEngineAddress adapts a command of the manual to the machine of newEngine.
func onEngineAddress(command string) string {
	return strings.ReplaceAll(command, "10.0.0.7", "10.0.0.5")
}

// awaitInService waits until a service has so many endpoints in service.
func (h *host) awaitInService(service string, endpoints int) {
	h.t.Helper()
	h.sh(fmt.Sprintf(`until [ "$(rollcall hosts %s 2>/dev/null | grep -c ' up .* yes ')" = %d ]; do sleep 0.05; done`, service, endpoints))
}
