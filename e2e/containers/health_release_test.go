package containers

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

func TestReleaseReplaceSaysWhatToDoAboutAFailedCheck(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	replace := func(code int, timeout, check, tag string) string {
		t.Helper()
		return f.ShExit(code, "rollcall replace shop --settle 0s --start-timeout "+timeout+" -- "+
			runShop+"--label rollcall.health="+check+" my/shop:"+tag)
	}
	const usePath, useHTTP = "a path that returns 2xx", "or else to http"

	harness.AssertContains(t, replace(1, "5s", "/missing", "1"), "status 404", usePath, useHTTP)
	harness.AwaitLog(t, f.agent, useHTTP)
	replace(0, "1m", "http", "1")
	f.awaitEndpoints(1)

	output := replace(1, "5s", "/missing", "2")
	harness.AssertContains(t, output, "status 404", usePath)
	if strings.Contains(output, useHTTP) {
		t.Errorf("the check http is suggested although there is an old container:\n%s", output)
	}
	harness.AssertContains(t, replace(1, "5s", "http", "hang"), "connection refused", "raise --start-timeout")
}

func TestReleaseApplicationOnTheLoopbackOfItsContainerIsNotServed(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(`tar -c release | docker import -c "ENTRYPOINT [\"/release\", \"1\"]" -c "ENV LISTEN_IP=127.0.0.1" \
	-c "HEALTHCHECK --interval=1s CMD [\"/release\", \"probe\"]" - my/shop:loopback
` + runShop + "my/shop:loopback")
	f.awaitOutput("status", "it listens only on 127.0.0.1:8080 in the container: make it listen on 0.0.0.0")
	f.awaitEndpoints(0)
}
