package containers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// addressOf returns the published address of the container with this name.
func (f *containerFleet) addressOf(name string) string {
	f.T.Helper()
	return f.Renames.Replace(fleetMachine) + ":" + strings.TrimSpace(f.Sh("docker port "+name+" 8080 | head -n 1 | cut -d: -f2"))
}

// awaitOnly waits until the container with this name is Envoy's only endpoint.
func (f *containerFleet) awaitOnly(name string) {
	f.T.Helper()
	want := []string{f.addressOf(name)}
	harness.Eventually(f.T, func(ctx context.Context) error {
		got, err := f.admin.HealthyAddrs(ctx, localfleet.Backend)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("envoy has %q, want %s at %q", got, name, want)
		}
		return err
	})
}

func TestLongOverridesStayWithAContainerThatIsRecreatedOrRestarted(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(`cat >compose.yaml <<END
name: shop
services:
  bad: {image: "my/shop:1", container_name: bad, ports: [8080], network_mode: bridge, labels: [rollcall.service=shop]}
END
docker compose up -d`)
	f.Sh(runShop + "--name good my/shop:1")
	f.awaitEndpoints(2)
	harness.AssertContains(t, f.operate("drain shop bad"), "rollcall undrain shop bad@web-1")
	f.Sh("sed -i s/shop:1/shop:2/ compose.yaml; docker compose up -d")
	f.awaitOutput("why shop bad", f.addressOf("bad"), "drained by")
	f.awaitOnly("good")

	f.Sh("docker kill bad")
	harness.AssertContains(t, f.operate("undrain shop bad"), "drain revoked")
	f.Sh("docker start bad")
	f.awaitEndpoints(2)

	f.operate("pin shop " + f.addressOf("good"))
	f.Sh("docker kill good")
	f.awaitEndpoints(0)
	f.Sh("docker start good")
	f.awaitOnly("good")
}

func TestReleaseReplaceListsTheOverridesThatStayBehind(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(runShop + "--name old my/shop:1")
	f.awaitEndpoints(1)
	f.operate("weight shop old 5")

	output := f.ShExit(0, "rollcall replace shop --settle 0s -- "+runShop+"my/shop:2")
	t.Log(output)
	harness.AssertContains(t, output, "the override of old@web-1 (weight 5) does not pass to the new container")
	_, command, _ := strings.Cut(output, "on an EDS server: rollcall ")
	command, _, _ = strings.Cut(command, "\n")
	harness.AssertContains(t, f.operate(command), "revoked")
}
