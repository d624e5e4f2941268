package reconcile

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	claimsAfter = 10 * time.Second // of a start: other servers may know better who had a route first
	claimsEvery = time.Minute      // another server may have said otherwise, or the disk have failed
	claimsMost  = 1000
)

// Claims shares who has a route that several services claim, so that an EDS server that starts
// later says the same as those that saw who was first.
type Claims struct {
	overrides *override.Store
	logger    *slog.Logger
	latest    latest.Value[*registry.Snapshot]
}

// NewClaims returns Claims that have shared nothing.
func NewClaims(overrides *override.Store, logger *slog.Logger) *Claims {
	return &Claims{overrides: overrides, logger: logger, latest: latest.New[*registry.Snapshot]()}
}

// Update hands over a Snapshot. It never blocks; only the loop may call it.
func (c *Claims) Update(snap *registry.Snapshot) { c.latest.Put(snap) }

// Run writes what is new until ctx ends. A server that may be partitioned writes nothing.
func (c *Claims) Run(ctx context.Context) {
	var table *route.Table // nil until gossip has settled
	started := false
	timer := time.NewTimer(claimsAfter)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-c.latest:
			if !snap.Settled || snap.Isolated || snap.Routes == table {
				continue
			}
			if table == nil {
				timer.Reset(claimsAfter)
			}
			if table = snap.Routes; !started {
				continue
			}
		case <-timer.C:
			started = table != nil
		}
		if !started {
			continue
		}
		timer.Reset(claimsEvery)
		c.share(table)
	}
}

// share records what is new in table, or is known for so long that the store would forget it.
func (c *Claims) share(table *route.Table) {
	known := c.overrides.Claims()
	lasting := slices.DeleteFunc(slices.Clone(known), func(o override.Override) bool { return o.NeedsRefresh(time.Now()) })
	services := make(map[string]string)
	for _, h := range table.UnrecordedHolders(route.HoldersOf(lasting)) {
		if len(known)+len(services) < claimsMost {
			services[h.Route.String()] = h.Service
		}
	}
	if len(services) == 0 {
		return
	}
	if err := c.overrides.RecordClaims(services); err != nil {
		c.logger.Warn("could not store which service has contested routes: check the disk of --data-dir", "routes", len(services), "err", err)
	}
}
