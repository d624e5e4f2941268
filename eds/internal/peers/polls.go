package peers

import (
	"context"
	"encoding/json"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

const (
	pollSyncInterval = 200 * time.Millisecond
	maxSyncedPollers = 5000 // Per request. The ledger picks them at random, so none is starved.
)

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
		for _, reports := range queryPeers[map[string]ledger.PollReport](ctx, s.Peers, request{Type: "polls", Pollers: ids}) {
			s.Ledger.ApplyPollReports(reports, asked)
		}
	})
}

// Answer handles the request of another server's Run. Its second result is false for any other request.
func (s PollSync) Answer(_ context.Context, b []byte) ([]byte, bool) {
	var q request
	if json.Unmarshal(b, &q) != nil || q.Type != "polls" {
		return nil, false
	}
	return encode(s.Ledger.PollReports(q.Pollers, time.Now())), true
}
