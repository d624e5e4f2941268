package e2e

import (
	"context"
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// awaitPeer waits until the EDS server behind api has polled the one that gossips at the given address. Until then, it
// neither lists that server nor tells anyone its addresses.
func (h *harness) awaitPeer(api *localfleet.API, gossipAddr string) {
	h.t.Helper()
	h.eventually("an EDS server has polled the one at "+gossipAddr, func(ctx context.Context) error {
		var status client.Status
		if err := api.Get(ctx, "/status", &status); err != nil {
			return err
		}
		if !slices.ContainsFunc(status.Servers, func(p client.Peer) bool { return p.Address == gossipAddr && p.Reached }) {
			return fmt.Errorf("it knows %+v", status.Servers)
		}
		return nil
	})
}

// awaitEachOther waits until each server of the pair has polled the other.
func (p *serverPair) awaitEachOther() {
	p.t.Helper()
	p.awaitPeer(p.api[0], p.at[1].Gossip)
	p.awaitPeer(p.api[1], p.at[0].Gossip)
}
