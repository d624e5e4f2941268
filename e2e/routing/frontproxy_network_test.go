package routing

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// newHarnessInNetwork returns a harness that starts its processes on host 0 of a new network.
func newHarnessInNetwork(t *testing.T, hosts int) (*harness.Fleet, *netns.Net) {
	t.Helper()
	prereq.NetworkNamespaces(t)
	network := must.Get(netns.New(harness.Context(t), hosts))(t)
	t.Cleanup(func() { must.NoError(t, network.Close()) })
	h := harness.NewAt(t, localfleet.DefaultAddresses())
	h.API = localfleet.NewAPIVia(h.Addresses.HTTP, network.Dialer(0))
	h.Admin.API = localfleet.NewAPIVia(h.Addresses.Admin, network.Dialer(0))
	h.Binary = filepath.Join(h.Dir, "rollcall-on-host-0")
	script := fmt.Sprintf("#!/bin/sh\nexec ip netns exec %s '%s' \"$@\"\n", network.Namespace(0), harness.Binary)
	must.NoError(t, harness.WriteScript(h.Binary, []byte(script)))
	return h, network
}

// awaitListening waits until address accepts connections from host 0.
func awaitListening(h *harness.Fleet, network *netns.Net, address string) {
	h.T.Helper()
	h.Eventually("a connection to "+address, func(ctx context.Context) error {
		conn, err := network.Dialer(0)(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func TestEveryListenerOnAllIPv6AddressesAcceptsIPv4(t *testing.T) {
	harness.Parallel(t)
	forEachListener(t, func(t *testing.T, kind listenerKind) {
		h, network := newHarnessInNetwork(t, 1)
		h.Addresses.Listener = "[::]:10000"
		h.AddEDS()
		(&frontProxy{HTTPS: h.NewHTTPS(), kind: kind}).startEnvoy()
		awaitListening(h, network, "[::1]:10000")
		awaitListening(h, network, "127.0.0.1:10000")
	})
}

// Upgrading the EDS servers must not open an existing Envoy to callers that its firewall does not expect.
func TestBootstrapWithoutListenerSettingsStaysOnIPv6(t *testing.T) {
	harness.Parallel(t)
	h, network := newHarnessInNetwork(t, 1)
	h.Addresses.Listener = "[::]:10000"
	h.AddEDS()
	boot := h.BootstrapWith("--dynamic")
	delete(boot["node"].(map[string]any)["metadata"].(map[string]any)["rollcall"].(map[string]any), "listener")
	h.AddEnvoyWithBootstrap(h.WriteYAML("old.yaml", boot))
	awaitListening(h, network, "[::1]:10000")
	conn, err := network.Dialer(0)(harness.Context(t), "tcp", net.JoinHostPort("127.0.0.1", "10000"))
	if err == nil {
		_ = conn.Close()
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("connecting over IPv4 returned %v, want a refusal", err)
	}
}
