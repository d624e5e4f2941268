//go:build long

package e2e

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
)

// rollcall envoy run learns the admin interface's address from Ready, and can report no requests without it.
func TestLongReadyIsCalledForAnEnvoyThatNeedsOverAMinute(t *testing.T) {
	t.Parallel()
	const startup = 65 * time.Second
	anyPort := netip.MustParseAddrPort("127.0.0.1:0")
	bootstrap := mustFunc(envoy.Bootstrap(envoy.Options{
		API: envoy.GRPC, EDS: []string{newHarness(t).Addresses.XDS}, // No EDS server is started there.
		Listener: anyPort, Admin: anyPort, InitialFetchTimeout: startup,
	}))(t)
	ctx, stop := context.WithCancel(testContext(t, 10*startup))
	defer stop()
	wasReady := false
	err := envoy.Run(ctx, envoy.RunOptions{
		Path: mustFunc(envoy.Find(""))(t), Bootstrap: bootstrap,
		Ready: func(string) {
			wasReady = true
			stop()
		},
	})
	if err != nil || !wasReady {
		t.Errorf("Run returned %v, and Ready was called: %t", err, wasReady)
	}
}
