package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// newHarnessInNetwork returns a harness that starts its processes on host 0 of a new network.
func newHarnessInNetwork(t *testing.T, hosts int) (*harness, *netns.Net) {
	t.Helper()
	prereq.NetworkNamespaces(t)
	network := mustFunc(netns.New(testContext(t, waitTimeout), hosts))(t)
	t.Cleanup(func() { must(t, 0, network.Close()) })
	h := newHarnessAt(t, localfleet.DefaultAddresses())
	h.API = localfleet.NewAPIVia(h.Addresses.HTTP, network.Dialer(0))
	h.Admin = localfleet.NewAdminVia(h.Addresses.Admin, network.Dialer(0))
	h.Binary = filepath.Join(h.Dir, "rollcall-on-host-0")
	script := fmt.Sprintf("#!/bin/sh\nexec ip netns exec %s '%s' \"$@\"\n", network.Namespace(0), binary)
	// A process that another test forks in the meantime would inherit the open file, and executing it would fail.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	must(t, 0, writeScript(h.Binary, []byte(script)))
	return h, network
}

// awaitListening waits until address accepts connections from host 0.
func (h *harness) awaitListening(network *netns.Net, address string) {
	h.t.Helper()
	h.eventually("a connection to "+address, func(ctx context.Context) error {
		conn, err := network.Dialer(0)(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func TestEveryListenerOnAllIPv6AddressesAcceptsIPv4(t *testing.T) {
	forEachListener(t, func(t *testing.T, kind listenerKind) {
		h, network := newHarnessInNetwork(t, 1)
		h.Addresses.Listener = "[::]:10000"
		h.eds()
		(&frontProxy{callersOfHTTPS: h.https(), kind: kind}).startEnvoy()
		h.awaitListening(network, "[::1]:10000")
		h.awaitListening(network, "127.0.0.1:10000")
	})
}

// Upgrading the EDS servers must not open an existing Envoy to callers that its firewall does not expect.
func TestBootstrapWithoutListenerSettingsStaysOnIPv6(t *testing.T) {
	t.Parallel()
	h, network := newHarnessInNetwork(t, 1)
	h.Addresses.Listener = "[::]:10000"
	h.eds()
	boot := h.bootstrapWith("--dynamic")
	delete(boot["node"].(map[string]any)["metadata"].(map[string]any)["rollcall"].(map[string]any), "listener")
	h.envoyWithBootstrap(h.writeYAML("old.yaml", boot))
	h.awaitListening(network, "[::1]:10000")
	conn, err := network.Dialer(0)(testContext(t, waitTimeout), "tcp", net.JoinHostPort("127.0.0.1", "10000"))
	if err == nil {
		_ = conn.Close()
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("connecting over IPv4 returned %v, want a refusal", err)
	}
}
