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
	// Wait after startup, because other servers may know better who had a route first.
	claimsStartupDelay = 10 * time.Second
	// Repeat, because another server may have overwritten a record or a write may have failed.
	claimsInterval = time.Minute
	maxClaims      = 1000
)

// Claims replicates the holder of each contested route. A route is contested if several services ask for its traffic,
// and its holder is the service that got it, usually by being first. An EDS server that starts later cannot know who
// was first, so the servers that saw it write the holder to the override store.
type Claims struct {
	overrides *override.Store
	logger    *slog.Logger
	latest    latest.Value[*registry.Snapshot]
}

// NewClaims returns a Claims. It does nothing until Run is called.
func NewClaims(overrides *override.Store, logger *slog.Logger) *Claims {
	return &Claims{overrides: overrides, logger: logger, latest: latest.New[*registry.Snapshot]()}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (c *Claims) Update(snap *registry.Snapshot) { c.latest.Put(snap) }

// Run records changes of holders until ctx is done. It ignores Snapshots while this server may be partitioned.
func (c *Claims) Run(ctx context.Context) {
	var table *route.Table // Nil until gossip has settled.
	recording := false
	timer := time.NewTimer(claimsStartupDelay)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-c.latest:
			if !snap.Knowledge.MayForget() || snap.Routes == table {
				continue
			}
			// The startup delay counts from the first usable Snapshot.
			if table == nil {
				timer.Reset(claimsStartupDelay)
			}
			table = snap.Routes
			if !recording {
				continue
			}
		case <-timer.C:
			recording = table != nil
		}
		if !recording {
			continue
		}
		timer.Reset(claimsInterval)
		c.recordHolders(table)
	}
}

// recordHolders stores the holders in table that are new, or whose records are old enough to need a refresh.
func (c *Claims) recordHolders(table *route.Table) {
	known := c.overrides.Claims()
	fresh := slices.DeleteFunc(slices.Clone(known), func(o override.Override) bool { return o.NeedsRefresh(time.Now()) })
	isRecorded := make(map[string]bool, len(known))
	for _, o := range known {
		isRecorded[o.Route] = true
	}
	services, room := make(map[string]string), maxClaims-len(known)
	for _, holder := range table.UnrecordedHolders(route.HoldersOf(fresh)) {
		// Rewriting a record does not add one, so the limit applies only to new routes.
		name := holder.Route.String()
		if !isRecorded[name] {
			if room <= 0 {
				continue
			}
			room--
		}
		services[name] = holder.Service
	}
	if len(services) == 0 {
		return
	}
	if err := c.overrides.RecordClaims(services); err != nil {
		c.logger.Warn("could not store which service has contested routes: check the disk of --data-dir",
			"routes", len(services), "err", err)
	}
}
