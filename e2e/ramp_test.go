package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestRampIsOnTimeThoughAllServersRestart(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	p.upstream("--tag", "version=1")
	canary := p.upstream("--tag", "version=2")
	p.envoyOfBoth(envoy.GRPC)
	p.atStep(1, "without a ramp", 0)
	made := time.Now()
	const stepTime = 12 * time.Second // Both servers must restart before the second step ends, even on a busy machine.
	p.rollcall("split", p.Service, "version=2", "--ramp", fmt.Sprintf("5%%/%[1]s,25%%/%[1]s,50%%/%[1]s,100%%", stepTime))
	p.atStep(1, "at first", 5)
	for i := range p.eds {
		p.restart(i, syscall.SIGKILL)
	}
	for step, share := range []float64{25, 50} {
		for i := range p.eds {
			p.atStep(i, "on time", share)
			due := time.Duration(step+1) * stepTime
			if at := time.Since(made); at < due || at > due+10*time.Second {
				t.Errorf("server %d gives the canary %v %% after %s, want from %s to 10 s later", i, share, at, due)
			}
		}
	}
	canary.Kill()
	for i := range p.eds {
		p.atStep(i, "after the canary has died", 0)
	}
	p.restart(0, syscall.SIGKILL)
	time.Sleep(time.Until(made.Add(3*stepTime + 2*time.Second))) // The ramp must stay rolled back after its last step was due.
	for i := range p.eds {
		p.atStep(i, "for good", 0)
	}
}

// atStep waits until the i-th server gives the first group of the split so many percent.
func (p *serverPair) atStep(i int, when string, share float64) {
	p.t.Helper()
	c := mustFunc(client.New(client.Options{Servers: []string{p.at[i].HTTP}}))(p.t)
	defer c.Close()
	p.eventually(fmt.Sprintf("%v %% for the canary %s", share, when), func(ctx context.Context) error {
		s, err := c.Service(ctx, p.Service)
		switch {
		case err != nil:
			return err
		case s.Value.Split == nil && share == 0:
			return nil
		case s.Value.Split == nil || s.Value.Split.Groups[0].Share != share:
			return fmt.Errorf("server %d says %+v", i, s.Value.Split)
		}
		return nil
	})
}

func TestRampOfAVersionThatFailsIsTakenBack(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.upstream("--tag", "version=1")
	bad := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	t.Cleanup(bad.Close)
	addr := bad.Listener.Addr().(*net.TCPAddr)
	h.envoy(envoy.GRPC)
	h.rollcall("split", h.Service, "version=2:0%", "rest:", "--wait")
	h.request(201, "POST", "/edsservice/"+h.Service, fmt.Sprintf(`{"hosts":[{"ip_address":%q,"port":%d,"tags":{"version":"2"}}]}`, addr.IP, addr.Port))
	load := h.load()
	h.rollcall("split", h.Service, "version=2", "--ramp", "5%/1h,100%")
	p := &serverPair{harness: h, at: [2]localfleet.Addresses{h.Addresses}}
	p.atStep(0, "after its errors", 0)
	if answers := load.Stop(); len(answers.Failed()) == 0 {
		t.Errorf("none of %d requests reached the bad version", len(answers))
	}
	h.awaitRemoval(&localfleet.Upstream{Port: addr.Port})
	h.awaitOutput(5, []string{"problem: " + h.Service + ": version=2 no longer gets traffic: its ramp was rolled back ", "→ rollcall hosts " + h.Service}, "status")
	if failed := h.assertShare(300, 0, 0); failed > 0 {
		t.Errorf("%.1f %% of the requests fail after that", failed)
	}
}
