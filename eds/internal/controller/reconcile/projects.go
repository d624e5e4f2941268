package reconcile

import (
	"context"
	"log/slog"
	"maps"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/project"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// Projects stores which Compose project has each implicit service name, so that the project keeps the name while its
// containers are stopped. A record is refreshed only while the project has a container, so it expires 15 to 30 days
// after the last one.
type Projects struct {
	overrides *override.Store
	logger    *slog.Logger
	latest    latest.Value[*registry.Snapshot]
}

// NewProjects returns a Projects. It does nothing until Run is called.
func NewProjects(overrides *override.Store, logger *slog.Logger) *Projects {
	return &Projects{overrides: overrides, logger: logger, latest: latest.New[*registry.Snapshot]()}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (p *Projects) Update(snap *registry.Snapshot) { p.latest.Put(snap) }

// Run records the holders until ctx is done. It ignores Snapshots while this server may be partitioned.
func (p *Projects) Run(ctx context.Context) {
	var inProjects slicediff.Subset[fleet.Member]
	var members []*fleet.Member
	var attempted map[string]string // The holders of the last attempt to write.
	ticker := time.NewTicker(claimsInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-p.latest:
			if !snap.Knowledge.MayForget() {
				continue
			}
			members = inProjects.Update(snap.Members, fleet.CompareIDs, project.IsInProject)
		case <-ticker.C:
			attempted = nil
		}
		holders := presentHolders(members, p.overrides.ProjectClaims())
		if maps.Equal(holders, attempted) {
			continue
		}
		attempted = holders
		if err := p.overrides.RecordProjects(holders); err != nil {
			p.logger.Warn("could not store which Compose project has a service's name: check the disk of --data-dir",
				"services", len(holders), "err", err)
		}
	}
}

// presentHolders returns the result of project.Holders without the projects that have no container in their service.
func presentHolders(members []*fleet.Member, recorded map[string]string) map[string]string {
	holders := project.Holders(members, recorded)
	present := make(map[string]string, len(holders))
	for _, m := range members {
		if holders[m.Service] == m.Project {
			present[m.Service] = m.Project
		}
	}
	return present
}
