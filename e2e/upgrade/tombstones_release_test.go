package upgrade

import (
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// Release 0.7.0 deletes a tombstone after 30 days, but accepts an older one if it ends an active override.
func TestReleaseRemovedRouteStaysRemovedWhenAnOlderServerReturnsAfter40Days(t *testing.T) {
	harness.Parallel(t)
	inThePast, setClock := harness.BinaryWithClock(t)
	setClock("-3456000")
	f := mixed.New(t, inThePast)
	f.StartServer(1, inThePast)
	for _, host := range []string{"kept.test", "removed.test"} {
		f.AwaitCommandAt(0, 0, "route set "+host+" shop --ahead")
	}
	f.AwaitSameOverrides(2)
	must.NoError(t, f.Servers[1].Stop(harness.Context(t)))
	f.AwaitCommandAt(0, 0, "route rm removed.test --yes")

	f.Binary = harness.Binary
	f.Restart(0, syscall.SIGTERM)
	f.StartServer(1, harness.Release(t, "0.7.0"))
	f.AwaitSameOverrides(1)
	f.AwaitCommandAt(1, 0, "overrides", "kept.test")
}
