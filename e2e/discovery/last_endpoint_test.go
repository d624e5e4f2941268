package discovery

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

// lastIs waits until the service is known as one whose only endpoint, at addr, died.
func lastIs(h *harness.Fleet, addr string) (s client.Service) {
	h.T.Helper()
	h.Eventually("the service is known without its endpoint", func(ctx context.Context) error {
		if err := h.API.Get(ctx, "/edsservice/"+h.Service, &s); err != nil {
			return err
		}
		if s.Served != 0 || s.Of != 1 || s.Last == nil || s.Last.Host.String() != addr || s.Last.State != "dead" {
			return fmt.Errorf("it is %+v, last %+v", s, s.Last)
		}
		return nil
	})
	return s
}

func TestServiceStaysKnownAfterItsOnlyUpstreamWasKilled(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS()
	h.AddEnvoy("grpc")
	u := h.AddUpstream()
	h.AwaitUpstreams(u)
	u.Kill()
	h.AwaitNoUpstreams()
	addr := fmt.Sprintf("127.0.0.1:%d", u.Port)
	before := lastIs(h, addr)
	if before.Clients != 1 {
		t.Errorf("%d clients ask for it, want the Envoy", before.Clients)
	}
	h.AwaitLogLine(eds, "level=WARN", "service has no endpoint left", "last="+addr)
	h.AwaitDepartedMember()
	time.Sleep(5 * time.Second) // The service must stay listed after gossip has declared its last member dead.
	lastIs(h, addr)
	metrics := h.Request(200, "GET", "/metrics", "")
	if series := fmt.Sprintf("rollcall_endpoints{served=\"true\",service=%q} 0\n", h.Service); !strings.Contains(metrics, series) {
		t.Errorf("the metrics lack %s", series)
	}
	for _, command := range []string{"services", "hosts"} {
		_, out := harness.Rollcall(t, command, "--server", "http://"+h.Addresses.HTTP)
		out = strings.Join(strings.Fields(out), " ") // lines end anywhere
		if want := "last endpoint " + addr + " down for "; !strings.Contains(out, want) || !strings.Contains(out, "1 Envoy subscribed") {
			t.Errorf("rollcall %s lacks %q:\n%s", command, want, out)
		}
	}
	eds.Kill()
	h.AddEDS()
	if now := lastIs(h, addr); !now.Last.Since.Equal(before.Last.Since) {
		t.Errorf("after a restart it is dead since %s, before since %s", now.Last.Since, before.Last.Since)
	}
}
