package eds

import (
	"errors"

	"github.com/rollcall-fleet/rollcall/eds/internal/api"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica/antientropy"
)

// newDismissalSharing returns the component that replicates operators' dismissals of findings among the EDS servers.
func newDismissalSharing(base *baseParts, cluster *clusterParts, audit *override.Store) component {
	replicator := antientropy.Register(cluster.topics, antientropy.Dismissals, antientropy.Options[dismissal.Dismissal]{
		Self:   base.self.ID,
		Store:  auditedDismissals{base.dismissals, audit},
		Encode: dismissal.Encode,
		Decode: dismissal.Decode,
		Logger: base.opts.Logger,
	})
	return component{name: "sharing dismissals", run: replicator.Run, onSnapshot: func(*registry.Snapshot) {
		replicator.SetPeers(cluster.roster.Servers().Running())
	}}
}

// auditedDismissals adds the dismissals that arrive from other servers to this server's audit log.
type auditedDismissals struct {
	*dismissal.Store
	audit *override.Store
}

func (s auditedDismissals) Merge(others []dismissal.Dismissal) ([]dismissal.Dismissal, error) {
	accepted, err := s.Store.Merge(others)
	for _, d := range accepted {
		if failed := s.audit.RecordEvent(api.DismissalEvent(d)); failed != nil {
			return accepted, errors.Join(err, replica.ErrUnwritten, failed)
		}
	}
	return accepted, err
}
