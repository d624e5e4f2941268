package e2e

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
)

// fedBy returns which of the two EDS servers Envoy is connected to.
func (p *serverPair) fedBy() int {
	p.t.Helper()
	server := -1
	p.eventually("a server that Envoy follows", func(ctx context.Context) error {
		for i, api := range p.api {
			var clients struct{ Clients []struct{ Node string } }
			if err := api.Get(ctx, "/clients", &clients); err == nil && len(clients.Clients) > 0 {
				server = i
				return nil
			}
		}
		return fmt.Errorf("no server has a client")
	})
	return server
}

// The EDS server of an Envoy hangs. Envoy notices by its keepalive. An upstream that is stopped
// meanwhile waits until Envoy has connected to the other server.
func TestDrainWhileAnEDSServerHangsLosesNothing(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	p.args[0], p.args[1] = nil, nil
	seeds := []string{"--join", p.at[0].Gossip + "," + p.at[1].Gossip}
	first := p.upstream(append(seeds, "--drain-timeout", "30s")...) // on a busy machine gossip needs longer to notice
	second, third := p.upstream(seeds...), p.upstream(seeds...)
	p.envoyOfBoth(envoy.GRPC)
	p.hasHosts(first, second, third)
	awaitLog(t, first.Process, `msg="endpoint in service" envoys=1`)
	load := p.load()
	hung := p.fedBy()
	must(t, 0, p.eds[hung].Signal(syscall.SIGSTOP))
	since := time.Now()
	must(t, 0, first.Stop(testContext(t, waitTimeout)))
	t.Logf("stopped %s after the server hung", time.Since(since))
	p.assertNoFailures(load)
	if log := first.Log(); !strings.Contains(log, "msg=drained") {
		t.Errorf("it has not drained:\n%s", log)
	}
	must(t, 0, p.eds[hung].Signal(syscall.SIGCONT))
	p.hasHosts(second, third)
}
