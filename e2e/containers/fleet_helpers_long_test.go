package containers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// containerFleet has an EDS server and an Envoy without retries on one host, and a container engine with an agent on
// another. The engine has the images my/shop:1, :2, :3, :exit, :hang and :fail (see testdata/release).
type containerFleet struct {
	*engines.Engine
	server *localfleet.Process
	agent  *localfleet.Process
	admin  *testfleet.Admin
	client *testfleet.Client
}

const (
	fleetServer  = "10.0.0.5"
	fleetMachine = "10.0.0.7"
	fleetEDS     = "rollcall eds --insecure --gossip 10.0.0.5:7946 --allow-address 10.77.0.128/25"
	fleetAgent   = "rollcall agent --insecure --join 10.0.0.5 --name web-1"
	runShop      = "docker run -d -p 8080 --label rollcall.service=shop "
)

// newContainerFleet starts the fleet with the engine "docker" or "podman". The command is called docker for both.
func newContainerFleet(t *testing.T, engine string) *containerFleet {
	t.Helper()
	m := lan.New(t, fleetServer, fleetMachine)
	harness.GoBuild(t, "e2e/testdata/release", m.Home)
	f := &containerFleet{server: m.StartOnlyServer(fleetServer, fleetEDS)}
	if engine == "docker" {
		f.Engine = engines.StartDocker(m, fleetMachine)
	} else {
		f.Engine = engines.StartPodman(m, fleetMachine)[0]
	}
	f.Sh(`for tag in 1 2 3 exit hang fail; do
	tar -c release | docker import -c "ENTRYPOINT [\"/release\", \"$tag\"]" -c "EXPOSE 8080" - my/shop:$tag
done`)
	f.startAgent()
	dial := m.Dialer(fleetServer)
	f.admin = testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, dial)
	f.client = testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, true, dial)
	t.Cleanup(f.client.Close)
	envoy := m.StartOn(fleetServer, "rollcall envoy run --service shop --no-retries")
	must.NoError(t, envoy.Await(harness.Context(t), f.admin.Ready))
	return f
}

func (f *containerFleet) startAgent() {
	f.T.Helper()
	f.agent = f.Start(fleetAgent)
	harness.AwaitLog(f.T, f.agent, "connected to an EDS server")
}

// awaitEndpoints waits until Envoy has n endpoints.
func (f *containerFleet) awaitEndpoints(n int) {
	f.T.Helper()
	harness.Eventually(f.T, func(ctx context.Context) error {
		got, err := f.admin.HealthyAddrs(ctx, localfleet.Backend)
		if err == nil && len(got) != n {
			err = fmt.Errorf("envoy has %q, want %d endpoints", got, n)
		}
		return err
	})
}

// awaitDeploysAndReboots waits until the timeline has so many deploys and reboots.
func (f *containerFleet) awaitDeploysAndReboots(deploys, reboots int) {
	f.T.Helper()
	harness.Eventually(f.T, func(ctx context.Context) error {
		var got client.Timeline
		if err := f.API(fleetServer).Get(ctx, "/timeline", &got); err != nil {
			return err
		}
		if len(got.Deploys) != deploys || len(got.Reboots) != reboots {
			return fmt.Errorf("the deploys are %+v and the reboots %+v, want %d and %d", got.Deploys, got.Reboots, deploys, reboots)
		}
		return nil
	})
}

// awaitServedContainer waits until the agent has learned that a container is in service, which can be later than Envoy
// does. Until then, rollcall stop sees no reason to keep that container running.
func (f *containerFleet) awaitServedContainer(name string) {
	f.T.Helper()
	harness.AwaitLog(f.T, f.agent, "msg=served container="+name+" ")
}

// operate runs an operator's command on the EDS server's host, and returns what it prints.
func (f *containerFleet) operate(command string) string {
	f.T.Helper()
	p := f.StartOn(fleetServer, "rollcall "+command)
	_ = p.Wait(harness.Context(f.T)) // The exit code says whether there is a problem, and so does the output.
	return p.Log()
}

// awaitOutput repeats an operator's command until its output contains all the texts, and returns that output.
func (f *containerFleet) awaitOutput(command string, texts ...string) (output string) {
	f.T.Helper()
	must.NoError(f.T, localfleet.Eventually(harness.ContextFor(f.T, 2*harness.Timeout), func(context.Context) error {
		output = f.operate(command)
		if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(output, text) }) {
			return fmt.Errorf("rollcall %s does not mention all of %q:\n%s", command, texts, output)
		}
		return nil
	}))
	return output
}

// awaitImages waits until the running containers have images with these tags, and so many containers are stopped. The
// engine's list can still show a container as running just after it has stopped.
func (f *containerFleet) awaitImages(running string, stopped int) {
	f.T.Helper()
	harness.Eventually(f.T, func(context.Context) error {
		tags := strings.Fields(f.Sh(`docker ps --format {{.Image}} | sed "s/.*://" | sort`))
		all := strings.Fields(f.Sh("docker ps --all --quiet"))
		if got := strings.Join(tags, " "); got != running || len(all)-len(tags) != stopped {
			return fmt.Errorf("the images %q are running and %d containers are stopped, want %q and %d",
				got, len(all)-len(tags), running, stopped)
		}
		return nil
	})
}
