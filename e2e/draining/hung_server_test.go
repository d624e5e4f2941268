package draining

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// The EDS server of an Envoy hangs. Envoy notices by its keepalive. An upstream that is stopped
// meanwhile waits until Envoy has connected to the other server.
func TestDrainWhileAnEDSServerHangsLosesNothing(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.Args[0], p.Args[1] = nil, nil
	seeds := []string{"--join", p.At[0].Gossip + "," + p.At[1].Gossip}
	first := p.AddUpstream(append(seeds, "--drain-timeout", "30s")...) // on a busy machine gossip needs longer to notice
	second, third := p.AddUpstream(seeds...), p.AddUpstream(seeds...)
	p.AddEnvoyOfBoth(envoy.GRPC)
	p.AwaitEndpoints(first, second, third)
	harness.AwaitLog(t, first.Process, `msg="endpoint in service" envoys=1`)
	load := p.StartLoad()
	hung := p.ConnectedServer()
	must.NoError(t, p.Servers[hung].Signal(syscall.SIGSTOP))
	since := time.Now()
	must.NoError(t, first.Stop(harness.Context(t)))
	t.Logf("stopped %s after the server hung", time.Since(since))
	p.AssertNoFailures(load)
	if log := first.Log(); !strings.Contains(log, "msg=drained") {
		t.Errorf("it has not drained:\n%s", log)
	}
	must.NoError(t, p.Servers[hung].Signal(syscall.SIGCONT))
	p.AwaitEndpoints(second, third)
}
