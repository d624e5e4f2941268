package peers

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

const (
	pollSyncInterval = 200 * time.Millisecond
	maxSyncedPollers = 5000 // Per request. The ledger picks them at random, so none is starved.
)

// pollsRequest asks which versions some REST clients have reported.
type pollsRequest struct {
	Pollers []string `json:"pollers,omitempty"` // Their IDs.
}

// PollSync shares REST clients' acknowledgements between the EDS servers, so that a poll to one server acknowledges a
// change at all servers.
type PollSync struct {
	Peers  *Peers
	Ledger *ledger.Ledger
}

// Run asks the other servers about the REST clients that seem to be behind, until ctx is done.
func (s PollSync) Run(ctx context.Context) {
	periodic.Every(ctx, pollSyncInterval, func() {
		ids := s.Ledger.LaggingPollers(maxSyncedPollers)
		if len(ids) == 0 {
			return
		}
		asked := time.Now()
		for _, reports := range queryPeers(ctx, s.Peers, pollsCall, pollsRequest{Pollers: ids}) {
			s.Ledger.ApplyPollReports(reports, asked)
		}
	})
}

// Handler returns the handler of the call that another server's Run makes.
func (s PollSync) Handler() peerquery.Handler {
	return pollsCall.Handle(func(_ context.Context, q pollsRequest) map[string]ledger.PollReport {
		return s.Ledger.PollReports(q.Pollers, time.Now())
	})
}
