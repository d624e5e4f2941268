package overrides

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestRampIsOnTimeThoughAllServersRestart(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddUpstream("--tag", "version=1")
	canary := p.AddUpstream("--tag", "version=2")
	p.AddEnvoyOfBoth(envoy.GRPC)
	p.AwaitCanaryShare(1, "without a ramp", 0)
	made := time.Now()
	const stepTime = 12 * time.Second // Both servers must restart before the second step ends, even on a busy machine.
	p.Rollcall("split", p.Service, "version=2", "--ramp", fmt.Sprintf("5%%/%[1]s,25%%/%[1]s,50%%/%[1]s,100%%", stepTime))
	p.AwaitCanaryShare(1, "at first", 5)
	for i := range p.Servers {
		p.Restart(i, syscall.SIGKILL)
	}
	for step, share := range []float64{25, 50} {
		for i := range p.Servers {
			p.AwaitCanaryShare(i, "on time", share)
			due := time.Duration(step+1) * stepTime
			if at := time.Since(made); at < due || at > due+10*time.Second {
				t.Errorf("server %d gives the canary %v %% after %s, want from %s to 10 s later", i, share, at, due)
			}
		}
	}
	canary.Kill()
	for i := range p.Servers {
		p.AwaitCanaryShare(i, "after the canary has died", 0)
	}
	p.Restart(0, syscall.SIGKILL)
	time.Sleep(time.Until(made.Add(3*stepTime + 2*time.Second))) // The ramp must stay rolled back after its last step was due.
	for i := range p.Servers {
		p.AwaitCanaryShare(i, "for good", 0)
	}
}

func TestRampOfAFailingVersionIsRolledBack(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddUpstream("--tag", "version=1")
	bad := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	t.Cleanup(bad.Close)
	addr := bad.Listener.Addr().(*net.TCPAddr)
	h.AddEnvoy(envoy.GRPC)
	h.Rollcall("split", h.Service, "version=2:0%", "rest:", "--wait")
	h.Request(201, "POST", "/edsservice/"+h.Service, fmt.Sprintf(`{"hosts":[{"ip_address":%q,"port":%d,"tags":{"version":"2"}}]}`, addr.IP, addr.Port))
	load := h.StartLoad()
	h.Rollcall("split", h.Service, "version=2", "--ramp", "5%/1h,100%")
	p := &harness.Pair{Fleet: h, At: [2]localfleet.Addresses{h.Addresses}}
	p.AwaitCanaryShare(0, "after its errors", 0)
	if answers := load.Stop(); len(answers.Failed()) == 0 {
		t.Errorf("none of %d requests reached the bad version", len(answers))
	}
	h.AwaitRemoval(&localfleet.Upstream{Port: addr.Port})
	h.AwaitOutput(5, []string{"problem: " + h.Service + ": version=2 no longer gets traffic: its ramp was rolled back ", "→ rollcall hosts " + h.Service}, "status")
	if failed := h.AssertShare(300, 0, 0); failed > 0 {
		t.Errorf("%.1f %% of the requests fail after that", failed)
	}
}

// The Envoy reports to the second server, so the first knows of it and of its requests only from there.
func TestBothServersSayThatARampHasHadNoRequestUntilItGetsOne(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddUpstream("--tag", "version=1")
	canary := p.AddUpstream("--tag", "version=2")
	p.AwaitServed(p.Service, 2)
	proxy, _ := p.AddEnvoyAt(1)
	p.Rollcall("split", p.Service, "version=2", "--ramp", "5%/1s,100%")
	awaitNote := func(isWanted bool) {
		t.Helper()
		for i := range p.Servers {
			for command, note := range map[string]string{
				"hosts " + p.Service: "step 2 of 2; Envoys have reported no request to its group since counting began",
				"status":             "Envoys have reported no request to version=2 since counting began",
			} {
				p.Eventually(fmt.Sprint("the note is shown: ", isWanted), harness.Paced(func(context.Context) error {
					output := p.AwaitCommandAt(i, 0, command) // A problem would change the exit code of the status.
					if unwrapped := strings.Join(strings.Fields(output), " "); strings.Contains(unwrapped, note) != isWanted {
						return errors.New(output)
					}
					return nil
				}))
			}
		}
	}
	awaitNote(true)
	proxy.AssertShare(1, 100, 0, canary)
	awaitNote(false)
}
