package agentserver

import (
	"bytes"
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// entry is what an agent says of an endpoint of the service shop.
func entry(t *testing.T, address string) agentproto.Entry {
	t.Helper()
	addr := netip.MustParseAddrPort(address)
	meta, err := fleet.Encode(fleet.Member{
		Version: fleet.FormatVersion, Role: fleet.RoleUpstream, Started: time.Unix(1, 0), Service: "shop",
		Endpoint: fleet.Endpoint{Addr: addr, Weight: fleet.DefaultWeight, Health: fleet.Healthy}, Probe: fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	return agentproto.Entry{Addr: addr, Instance: "first", Meta: meta}
}

func TestAgentRegistersAtItsOwnAddressAlone(t *testing.T) {
	a := &agent{Server: New(Options{Allow: []netip.Prefix{netip.MustParsePrefix("10.0.8.0/24")}}), machineIP: netip.MustParseAddr("10.0.0.7")}
	for address, allowed := range map[string]bool{"10.0.0.7:9000": true, "10.0.8.1:9000": true, "10.0.0.8:9000": false, "127.0.0.1:9000": false} {
		if _, err := a.toRequest(entry(t, address)); (err == nil) != allowed {
			t.Errorf("an endpoint at %s: %v", address, err)
		}
	}
	other := entry(t, "10.0.0.8:9000")
	other.Addr = netip.MustParseAddrPort("10.0.0.7:9000")
	if _, err := a.toRequest(other); err == nil {
		t.Error("what is announced may be at another address than the one that was looked at")
	}
}

func TestAgentCannotExceedTheEndpointLimit(t *testing.T) {
	var said bytes.Buffer
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // nothing is tried
	a := &agent{
		Server: New(Options{MaxEndpoints: 1, Logger: slog.New(slog.DiscardHandler)}), ctx: ctx, cancel: cancel, machineIP: netip.MustParseAddr("10.0.0.7"),
		out: agentproto.Writer{Out: &said}, pending: make(map[netip.AddrPort]agentproto.Reply), endpoints: map[netip.AddrPort]*endpoint{netip.MustParseAddrPort("10.0.0.7:9000"): {instance: "first"}},
	}
	a.onRunning(entry(t, "10.0.0.7:9001"))
	a.work.Wait()
	if !strings.Contains(said.String(), "--max-agent-endpoints") || len(a.endpoints) != 1 {
		t.Errorf("it has %d endpoints, and is told %q", len(a.endpoints), &said)
	}
}
