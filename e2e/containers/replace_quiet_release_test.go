package containers

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// newTwoServerFleet returns a fleet with two containers of my/shop:1 and two EDS servers. The only Envoy reports to the
// server that the agent is not connected to.
func newTwoServerFleet(t *testing.T) *containerFleet {
	t.Helper()
	const secondServer = "10.0.0.6"
	m := lan.New(t, fleetServer, secondServer, fleetMachine)
	harness.GoBuild(t, "e2e/testdata/release", m.Home)
	for _, host := range []string{fleetServer, secondServer} {
		server := m.StartOn(host, "rollcall eds --insecure --gossip "+host+":7946 --join "+fleetServer)
		must.NoError(t, server.Await(harness.Context(t), m.API(host).Ready))
	}
	f := &containerFleet{Engine: engines.StartDocker(m, fleetMachine)}
	f.Sh(`for tag in 1 2 fail warm stuck; do
	tar -c release | docker import -c "ENTRYPOINT [\"/release\", \"$tag\"]" -c "EXPOSE 8080" - my/shop:$tag
done`)
	f.startAgent()
	f.Sh(runShop + "my/shop:1; " + runShop + "my/shop:1")
	proxy := secondServer
	if strings.Contains(f.agent.Log(), "server="+m.Addr(secondServer)) {
		proxy = fleetServer
	}
	m.StartOn(proxy, "rollcall envoy run --service shop --no-retries")
	f.admin = testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, m.Dialer(proxy))
	f.client = testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, true, m.Dialer(proxy))
	t.Cleanup(f.client.Close)
	f.awaitEndpoints(2)
	return f
}

// A new container gets a request every three seconds.
func TestReleaseReplaceJudgesAQuietServiceByItsWholeWatch(t *testing.T) {
	harness.ParallelFirst(t)
	f := newTwoServerFleet(t)
	replace := func(code int, tag string) string {
		t.Helper()
		output := harness.AwaitExit(t, f.Start("rollcall replace shop -- "+runShop+"my/shop:"+tag), code)
		t.Logf("the update to %s prints:\n%s", tag, output)
		return output
	}
	load := localfleet.StartLoad(harness.ContextFor(t, 10*harness.Timeout), f.client, 1)
	defer load.Stop()

	harness.AssertContains(t, replace(1, "fail"), "passes its health check, but", "not replaced, and still running")
	f.awaitImages("1 1", 0)
	if !regexp.MustCompile(`\[1/2] \w+: 0 of [1-9]\d* requests? failed`).MatchString(replace(0, "2")) {
		t.Error("the output does not count the requests to the good release")
	}
	f.awaitImages("2 2", 0)
	replace(0, "warm")
	f.awaitImages("warm warm", 0)
}

// Envoy counts a request that its caller has abandoned neither as a success nor as a failure.
func TestReleaseReplaceIsUndoneIfTheNewContainerAnswersNoRequest(t *testing.T) {
	harness.Parallel(t)
	f := newTwoServerFleet(t)
	ctx, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	for range 4 {
		callers.Go(func() {
			for backoff.Sleep(ctx, 500*time.Millisecond) == nil {
				request, giveUp := context.WithTimeout(ctx, time.Second)
				f.client.Get(request)
				giveUp()
			}
		})
	}
	output := f.ShExit(1, "rollcall replace shop -- "+runShop+"my/shop:stuck")
	t.Log(output)
	harness.AssertContains(t, output, "requests has finished", "not replaced, and still running")
	f.awaitImages("1 1", 0)
}
