package containers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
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
func TestReleaseReplicasOfComposeAreReplacedWithoutAFailedRequest(t *testing.T) {
	harness.Parallel(t)
	compose := harness.FetchCondaBinary(t, "docker-compose")
	s := newShops(t, "--no-retries")
	m := s.machines[0]
	must.NoError(t, os.Symlink(compose, filepath.Join(s.Home, "bin", "docker-compose")))
	for name, text := range map[string]string{
		"compose.yaml": twoReplicas,
		"up.sh":        asDocker + "docker compose up --detach",
		"replace.sh":   asDocker + "export ROLLCALL_SETTLE=1s\n" + docs.CodeBlockWith(t, docs.ContainersPage, "sh", "--compose"),
	} {
		must.NoError(t, os.WriteFile(filepath.Join(s.Home, name), []byte(text), 0o600))
	}
	deploys := func(version, script string) {
		m.Sh("docker tag my/shop my/shop:" + version + "; VERSION=" + version + " sh " + script)
		var replicas []engines.Container
		for id := range strings.FieldsSeq(m.Sh("docker ps --all --quiet")) {
			said := strings.Fields(m.Sh("docker inspect --format {{.ImageName}} " + id + "; docker port " + id + " 8080"))
			if !strings.HasSuffix(said[0], ":"+version) {
				t.Errorf("a container has the image %s, want version %s", said[0], version)
			}
			_, port, _ := strings.Cut(said[1], ":")
			replicas = append(replicas, engines.Container{Engine: m, ID: id, Address: m.Addr(m.Host) + ":" + port})
		}
		if len(replicas) != 2 {
			t.Fatalf("%d containers of version %s, want two", len(replicas), version)
		}
		s.awaitContainers(replicas...)
	}
	deploys("1", "up.sh")
	loads := scenarios.Loads{localfleet.StartLoad(harness.ContextFor(t, 5*harness.Timeout), s.client.WithPost(), 200)}
	for _, version := range []string{"2", "3"} {
		deploys(version, "replace.sh")
	}
	m.ShExit(1, "VERSION=mistyped sh replace.sh")
	if left := strings.Fields(m.Sh("docker ps --quiet")); len(left) != 2 {
		t.Errorf("an image that does not exist leaves the containers %q, want both", left)
	}
	harness.AssertNoneLost(t, loads)
}
