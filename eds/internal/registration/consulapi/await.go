package consulapi

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	replicationWait         = 3 * time.Second // How long a request waits for a registration from another EDS server.
	replicationPollInterval = 10 * time.Millisecond
	maxReplicationWaiters   = 1024 // Further requests for unknown IDs are answered at once.
)

// awaitName waits briefly for a lease name that this server does not know. An application whose requests are spread
// over several EDS servers may have just registered at another, and Consul's clients treat a 404 as final.
func (a *Agent) awaitName(ctx context.Context, name string) {
	isKnown := func() bool {
		_, _, known := a.opts.Store.Find(name)
		return known
	}
	if isKnown() {
		return
	}
	knowsAllNames := a.turn.Load().Count == 1 && a.opts.Snapshot().Knowledge.MayDenyExistence()
	if knowsAllNames || !a.waiters.TryAcquire(1) {
		return
	}
	defer a.waiters.Release(1)
	ctx, cancel := context.WithTimeout(ctx, replicationWait)
	defer cancel()
	for !isKnown() {
		if backoff.Sleep(ctx, replicationPollInterval) != nil {
			return
		}
	}
}
