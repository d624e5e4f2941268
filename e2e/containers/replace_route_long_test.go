package containers

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

func TestReleaseReplacePrintsTheCommandThatRestoresAMistypedRoute(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(runShop + "--label rollcall.route=shop.example.org my/shop:1")
	f.awaitEndpoints(1)

	output := f.ShExit(0, "rollcall replace shop --settle 0s -- "+runShop+"--label rollcall.route=shpo.example.org my/shop:2")
	t.Log(output)
	const restore = "rollcall route set shop.example.org shop"
	early, _, isInService := strings.Cut(output, " is in service")
	if !isInService || !strings.Contains(early, restore) || !strings.HasSuffix(strings.TrimSpace(output), restore) {
		t.Errorf("want %q both before the new container is in service and in the last line", restore)
	}

	f.StartOn(fleetServer, "rollcall envoy run --dynamic --listen 127.0.0.1:10001 --admin 127.0.0.1:9902")
	const call = "curl -s --noproxy '*' -o /dev/null -w '%{http_code}' -H 'Host: shop.example.org' 127.0.0.1:10001/healthz"
	f.AwaitOutput(fleetServer, call, "404")
	f.Script(fleetServer, restore)
	f.AwaitOutput(fleetServer, call, "200")
}
