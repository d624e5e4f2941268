package draining

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// One of two EDS servers crashes, and its Envoy finds the other one. Envoys may need 4 s for that: an
// upstream that is stopped in that time waits for them, a later one does not.
func TestUpstreamStopsAsUsualSoonAfterAnEDSServerHasCrashed(t *testing.T) {
	harness.Parallel(t)
	const waits = 4 * time.Second
	for _, back := range []bool{false, true} {
		t.Run(fmt.Sprintf("back after a second: %t", back), func(t *testing.T) {
			harness.Parallel(t)
			p := harness.NewPair(t)
			p.Args[0], p.Args[1] = nil, nil
			times := []time.Duration{1, 5} // in seconds after the crash
			programs := make([]*localfleet.Process, len(times))
			for i := range programs {
				dir, port := p.WritePythonApp()
				programs[i] = p.StartRollcall(dir, "run", "--service", p.Service, "--port", port, "--health", "/health",
					"--join", p.At[0].Gossip+","+p.At[1].Gossip, "--fleet", p.Pool, "--", "python3", "app.py", port)
			}
			stays := p.AddUpstream("--join", p.At[0].Gossip+","+p.At[1].Gossip)
			p.AddEnvoyOfBoth(envoy.GRPC)
			for _, program := range append(programs, stays.Process) {
				harness.AwaitLog(t, program, `msg="endpoint in service" envoys=1`)
			}
			load := p.StartLoad()
			at := p.ConnectedServer()
			p.Servers[at].Kill()
			crash := time.Now()
			if back {
				time.AfterFunc(time.Second, func() { p.Start(at) })
			}
			var stops sync.WaitGroup
			for i, program := range programs {
				stops.Go(func() {
					after := times[i] * time.Second
					// Each application is stopped at a set time after the crash.
					time.Sleep(time.Until(crash.Add(after)))
					_ = program.Signal(syscall.SIGTERM)
					_ = program.Wait(harness.Context(t)) // its code is the program's
					took := time.Since(crash) - after
					t.Logf("stopped %s after the crash: took %s", after, took.Round(time.Millisecond))
					if took > max(0, waits-after)+7*time.Second || !strings.Contains(program.Log(), "msg=drained") {
						t.Errorf("%s after the crash a stop takes %s:\n%s", after, took, program.Log())
					}
				})
			}
			stops.Wait()
			for _, a := range load.Stop() {
				if a.Status != http.StatusOK {
					t.Fatalf("a request failed %s after the crash: status %d, %v", a.Sent.Sub(crash), a.Status, a.Err)
				}
			}
		})
	}
}
