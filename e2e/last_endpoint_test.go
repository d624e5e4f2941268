package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// lastIs waits until the service is known as one whose only endpoint, at addr, died.
func (h *harness) lastIs(addr string) (s client.Service) {
	h.t.Helper()
	h.eventually("the service is known without its endpoint", func(ctx context.Context) error {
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
	t.Parallel()
	h := newHarness(t)
	eds := h.eds()
	h.envoy("grpc")
	u := h.upstream()
	h.awaitUpstreams(u)
	u.Kill()
	h.awaitNoUpstreams()
	addr := fmt.Sprintf("127.0.0.1:%d", u.Port)
	before := h.lastIs(addr)
	if before.Clients != 1 {
		t.Errorf("%d clients ask for it, want the Envoy", before.Clients)
	}
	h.awaitLogLine(eds, "level=WARN", "service has no endpoint left", "last="+addr)
	h.awaitDepartedMember()
	time.Sleep(5 * time.Second) // The service must stay listed after gossip has declared its last member dead.
	h.lastIs(addr)
	metrics := h.request(200, "GET", "/metrics", "")
	if series := fmt.Sprintf("rollcall_endpoints{served=\"true\",service=%q} 0\n", h.Service); !strings.Contains(metrics, series) {
		t.Errorf("the metrics lack %s", series)
	}
	for _, command := range []string{"services", "hosts"} {
		_, out := rollcall(t, command, "--server", "http://"+h.Addresses.HTTP)
		out = strings.Join(strings.Fields(out), " ") // lines end anywhere
		if want := "last endpoint " + addr + " down for "; !strings.Contains(out, want) || !strings.Contains(out, "1 Envoy subscribed") {
			t.Errorf("rollcall %s lacks %q:\n%s", command, want, out)
		}
	}
	eds.Kill()
	h.eds()
	if now := h.lastIs(addr); !now.Last.Since.Equal(before.Last.Since) {
		t.Errorf("after a restart it is dead since %s, before since %s", now.Last.Since, before.Last.Since)
	}
}
