//go:build long

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const twoReplicas = `name: web
services:
  shop:
    image: my/shop:${VERSION}
    pull_policy: never
    scale: 2
    restart: always
    ports: ["8080"]
    labels: {rollcall.service: ""}
`

// asDocker lets a script say "docker compose" to Podman.
const asDocker = `export DOCKER_HOST=unix:///run/podman/podman.sock
docker() { if [ "$1" = compose ]; then shift; docker-compose "$@"; else command docker "$@"; fi; }
`

// The program ends at once at SIGTERM, and Envoy repeats no request.
func TestLongReplicasOfComposeAreReplacedWithoutAFailedRequest(t *testing.T) {
	compose := fetchCondaBinary(t, "docker-compose", "5.5.1")
	s := newShops(t, "--no-retries")
	m := s.machines[0]
	must(t, 0, os.Symlink(compose, filepath.Join(s.home, "bin", "docker-compose")))
	for name, text := range map[string]string{
		"compose.yaml": twoReplicas,
		"up.sh":        asDocker + "docker compose up --detach",
		"replace.sh":   asDocker + "export ROLLCALL_SETTLE=1s\n" + codeBlockWith(t, containersPage, "sh", "--compose"),
	} {
		must(t, 0, os.WriteFile(filepath.Join(s.home, name), []byte(text), 0o600))
	}
	deploys := func(version, script string) {
		m.sh("docker tag my/shop my/shop:" + version + "; VERSION=" + version + " sh " + script)
		var replicas []container
		for _, id := range strings.Fields(m.sh("docker ps --all --quiet")) {
			said := strings.Fields(m.sh("docker inspect --format {{.ImageName}} " + id + "; docker port " + id + " 8080"))
			if !strings.HasSuffix(said[0], ":"+version) {
				t.Errorf("a container has the image %s, want version %s", said[0], version)
			}
			_, port, _ := strings.Cut(said[1], ":")
			replicas = append(replicas, container{m, id, m.addr(m.host) + ":" + port})
		}
		if len(replicas) != 2 {
			t.Fatalf("%d containers of version %s, want two", len(replicas), version)
		}
		s.awaitContainers(replicas...)
	}
	deploys("1", "up.sh")
	loads := faults.Loads{localfleet.StartLoad(testContext(t, 5*waitTimeout), s.client.WithPost(), 200)}
	for _, version := range []string{"2", "3"} {
		deploys(version, "replace.sh")
	}
	m.exits(1, "VERSION=mistyped sh replace.sh")
	if left := strings.Fields(m.sh("docker ps --quiet")); len(left) != 2 {
		t.Errorf("an image that does not exist leaves the containers %q, want both", left)
	}
	assertNoneLost(t, loads)
}
