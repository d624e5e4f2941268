package overrides

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The Envoy's server is not the one that gets the writes. The site exists only by its route, and its service only by its list.
func TestCallersSeeNoGapWhenATemporaryRouteOrPinExpires(t *testing.T) {
	harness.Parallel(t)
	f := mixed.New(t, harness.Binary)
	f.StartServer(1, harness.Binary)
	shop, page := f.AddUnregisteredApp(), f.AddUnregisteredApp()
	f.AddDynamicEnvoy(envoy.DeltaADS)
	operate := func(format string, args ...any) { f.AwaitCommandAt(1, 0, fmt.Sprintf(format, args...)+" --wait --yes") }
	operate("merge shop %s", localfleet.LoopbackAddr(shop.Port))
	operate("merge sorry %s", localfleet.LoopbackAddr(page.Port))
	operate("route set shop.test shop")
	f.AwaitServiceUpstreams("shop.test", shop)

	load := f.StartLoadOn("shop.test")
	for _, command := range []string{"route set shop.test sorry", "pin shop " + localfleet.LoopbackAddr(page.Port)} {
		operate("%s --for 3s", command)
		f.AwaitServiceUpstreams("shop.test", page)
		f.AwaitServiceUpstreams("shop.test", shop)
	}
	t.Logf("%d requests", len(f.AssertNoFailures(load)))
	f.AwaitSameOverrides(3)
}

func TestReleaseServerOfTheLastReleaseGetsThePermanentOverrideBack(t *testing.T) {
	harness.Parallel(t)
	f := mixed.New(t, harness.LastRelease(t))
	f.StartServer(1, harness.Binary)
	shop, page := f.AddUnregisteredApp(), f.AddUnregisteredApp()
	f.AddDynamicEnvoy(envoy.DeltaADS)
	f.AwaitCommandAt(1, 0, "merge shop "+localfleet.LoopbackAddr(shop.Port))
	pin := "pin shop --yes --wait " + localfleet.LoopbackAddr(page.Port)
	for _, steps := range [][]string{{pin + " --for 3s"}, {pin + " --for 1h", "unpin shop --temporary"}} {
		f.AwaitCommandAt(1, 0, steps[0])
		f.AwaitServiceUpstreams("shop", page)
		for _, step := range steps[1:] {
			f.AwaitCommandAt(1, 0, step)
		}
		f.AwaitServiceUpstreams("shop", shop)
		f.AwaitSameOverrides(1)
	}
}
