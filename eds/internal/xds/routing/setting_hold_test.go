package routing

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// The clusters of other services stay the same.
func TestEnablingRequestQueueingChangesTheClusterOnlyForEnvoysThatSupportIt(t *testing.T) {
	held, plain, set := registrytest.Service("held"), registrytest.Service("plain"), registrytest.Service("set")
	build := func() *Table {
		table, err := New(Options{}).Next(registrytest.Settled(held, plain, set))
		if err != nil {
			t.Fatal(err)
		}
		return table
	}
	before := build()
	held.RequestHold.Length = time.Second
	set.Hold = "30s"
	changed := func(canHold bool) (names []string) {
		for _, r := range build().ClustersFor(Abilities{CanHold: canHold}).Resources {
			if !before.Clusters.Has(r) {
				names = append(names, r.Name)
			}
		}
		return names
	}
	equal(t, "for an Envoy that can hold", changed(true), "held", "set")
	equal(t, "for other Envoys", changed(false))
}
