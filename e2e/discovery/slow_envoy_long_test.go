package discovery

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// rollcall envoy run learns the admin interface's address from Ready, and can report no requests without it.
func TestReleaseReadyIsCalledForAnEnvoyThatNeedsOverAMinute(t *testing.T) {
	harness.Parallel(t)
	const startup = 65 * time.Second
	anyPort := netip.MustParseAddrPort("127.0.0.1:0")
	bootstrap := must.Get(envoy.Bootstrap(envoy.Options{
		API: envoy.GRPC, EDS: []string{harness.New(t).Addresses.XDS}, // No EDS server is started there.
		Listener: anyPort, Admin: anyPort, InitialFetchTimeout: startup,
	}))(t)
	ctx, stop := context.WithCancel(harness.ContextFor(t, 10*startup))
	defer stop()
	wasReady := false
	err := envoy.Run(ctx, envoy.RunOptions{
		Path: must.Get(envoy.Find(""))(t), Bootstrap: bootstrap,
		Ready: func(string) {
			wasReady = true
			stop()
		},
	})
	if err != nil || !wasReady {
		t.Errorf("Run returned %v, and Ready was called: %t", err, wasReady)
	}
}
