//go:build standalone

package install

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// bases makes the images that the example is built on, of the programs of this machine: no registry is
// asked. That of the Go program has it built already.
const bases = `mkdir /root/base; cd /root/base
programs="/usr/bin/sh /usr/bin/hostname /usr/bin/python3 /usr/bin/node /usr/bin/envoy"
cp --parents -L /etc/ld.so.cache $(ldd $programs | grep -o '/[^ ]*[^ :]' | sort -u) .
cp --parents -r $(python3 -c 'import os; print(os.path.dirname(os.__file__))') .
tar -c . | podman import - docker.io/library/python:3.15-slim
podman tag python:3.15-slim docker.io/library/node:26-slim docker.io/envoyproxy/envoy:v1.40.2
printf 'FROM scratch\nCOPY server /server\nUSER 65532\n' | podman build -t docker.io/library/rollcall-go -f - /root/go`

// TestComposeExampleRunsWithTheReleaseImage has Podman and Compose run the example. Nothing runs it but a person, after
// VERSION=v1.2.3 make release, since it takes minutes: go test -tags standalone -run '^TestComposeExampleRunsWithTheReleaseImage$' ./e2e/install
func TestComposeExampleRunsWithTheReleaseImage(t *testing.T) {
	harness.Alone(t)
	m, _ := bootEmptyMachine(t)
	sh := func(line string) string {
		t.Helper()
		out, err := m.Run(harness.ContextFor(t, 3*harness.Timeout), "sh", "-ec", "export ROLLCALL_VERSION=1.2.3 DOCKER_BUILDKIT=0\n"+line)
		return must.Get(out, err)(t)
	}
	server := filepath.Join(t.TempDir(), "server")
	harness.GoBuild(t, "examples/compose/go", server)
	for to, from := range map[string]string{
		"/usr/bin/docker-compose": harness.FetchCondaBinary(t, "docker-compose"),
		"/usr/bin/envoy":          harness.EnvoyPath,
		"/root/go/server":         server,
		"/root/image.tar":         "dist/rollcall_1.2.3_image_amd64.tar",
	} {
		must.NoError(t, m.Write(harness.Context(t), to, 0o755, harness.ReadFile(t, from)))
	}
	files := must.Get(exec.CommandContext(t.Context(), "tar", "-C", "examples/compose", "-c", ".").Output())(t)
	must.Get(m.RunWithInput(harness.Context(t), files, "tar", "-x", "--one-top-level=/root/compose"))(t)
	// Podman's own groups want a capability that this machine may lack.
	must.NoError(t, m.Write(harness.Context(t), "/etc/containers/containers.conf", 0o644, []byte("[containers]\ncgroups = \"disabled\"\n")))
	sh("mkdir -p /var/lib/containers; mount -t tmpfs tmpfs /var/lib/containers; podman load -i /root/image.tar")
	sh(bases)
	sh("systemd-run --quiet podman system service --time 0 unix:///run/docker.sock; until [ -S /run/docker.sock ]; do sleep 0.1; done")

	const served = `cd /root/compose; until [ "$(docker-compose exec -T eds /rollcall hosts | grep -c ' up .* yes ')" = `
	sh("cd /root/compose; docker-compose build python node; docker-compose up --detach --no-build --scale python=3")
	sh(served + "5 ]; do sleep 0.2; done")
	said := sh("for service in python node go; do curl -sSf -H \"host: $service\" localhost:10000; done")
	if want := "hello from Python\nhello from Node.js\nhello from Go\n"; said != want {
		t.Errorf("the programs say %q, want %q", said, want)
	}
	sh("cd /root/compose; docker-compose up --detach --no-build --scale python=1")
	sh(served + "3 ]; do sleep 0.2; done")
	sh("cd /root/compose; docker-compose kill go; until docker-compose exec -T eds /rollcall hosts | grep '^go .* down '; do sleep 0.2; done")
	sh("cd /root/compose; docker-compose down")
}
