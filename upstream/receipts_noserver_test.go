package upstream_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// requireNoServerError drains reg, whose drain timeout must be too long for the test to wait for.
func requireNoServerError(t *testing.T, reg *upstream.Registration) {
	t.Helper()
	err := receive(t, startDrain(t.Context(), reg), "Drain to return")
	if !errors.Is(err, upstream.ErrNotDrained) || !strings.Contains(err.Error(), "no EDS server is available") {
		t.Errorf("Drain = %v, want ErrNotDrained because no EDS server is available", err)
	}
}

func TestDrainIsIncompleteAfterTheOnlyEDSServerHasLeft(t *testing.T) {
	t.Parallel()
	o := observe(t, gossip.Options{})
	reg := register(t, listen(t), shop, o.seed(), upstream.WithDrainTimeout(time.Hour))
	o.awaitJoin(t, reg)
	if err := o.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	requireNoServerError(t, reg)
}

func TestDrainIsIncompleteIfNoSeedHasEverResponded(t *testing.T) {
	t.Parallel()
	seed := upstream.WithSeeds(freeAddr(t).String())
	requireNoServerError(t, register(t, listen(t), shop, seed, upstream.WithDrainTimeout(time.Hour)))
}
