package peers

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
)

const (
	reachTimeout = 500 * time.Millisecond // Time allowed for another server to connect to an endpoint.
	// Time allowed for one round of asking whether clients have stopped using an endpoint.
	drainQueryTimeout = 2 * time.Second

	// maxConcurrentDrainQueries limits the number of endpoints for which RemoteDrainStatus runs at once. The other
	// server may hold each query for a second while it waits for its clients, and it handles only 256 concurrent
	// requests of all kinds.
	maxConcurrentDrainQueries = 64
)

// RegisteredEndpoints answers other servers' questions about endpoints that registered over HTTP. Peers.AskToReach and
// Peers.RemoteDrainStatus send these questions.
type RegisteredEndpoints interface {
	// CanReach reports whether the endpoint's port accepts a connection from this server.
	CanReach(ctx context.Context, endpoint probe.Key) bool

	// LocalDrainStatus reports whether this server's clients have stopped using an endpoint that is deregistering. It
	// waits up to a second for them.
	LocalDrainStatus(ctx context.Context, endpoint probe.Key) lifecycle.DrainStatus
}

// AskToReach asks the other servers to connect to a registered endpoint, as a second opinion. A server that gossip has
// declared dead is not asked. If all other servers seem dead, the result is Unanswered, because this server may be the
// one that is cut off.
func (p *Peers) AskToReach(ctx context.Context, endpoint probe.Key) regstore.SecondOpinion {
	servers := p.Roster()
	alive := servers.Running()
	switch {
	case len(servers.Expected()) == 0:
		return regstore.NoPeers
	case len(alive) == 0:
		return regstore.Unanswered
	}
	opinion, req := regstore.NotReached, request{Type: "reaches", ID: endpoint.ID, Addr: endpoint.Addr}
	for r := range peerquery.All[bool](ctx, p.Ask, alive, reachTimeout, req) {
		switch {
		case r.Value:
			return regstore.Reached // One success is enough.
		case r.Err != nil && !r.Empty: // An empty response comes from a release that knows no registrations.
			opinion = regstore.Unanswered
		}
	}
	return opinion
}

// RemoteDrainStatus asks all other servers whether their clients have stopped using an endpoint that is deregistering.
// The result is Drained only if all of them say so. Otherwise its Behind field is a message that says what the drain is
// waiting for.
func (p *Peers) RemoteDrainStatus(ctx context.Context, endpoint probe.Key) lifecycle.DrainStatus {
	ctx, cancel := context.WithTimeout(ctx, drainQueryTimeout) // The wait for a slot counts too.
	defer cancel()
	// Acquire fails once ctx is done, even if a slot is free. Trying first ensures that the message below is only
	// returned if all slots really are in use.
	if !p.drainSlots.TryAcquire(1) && p.drainSlots.Acquire(ctx, 1) != nil {
		return lifecycle.DrainStatus{
			Behind: "other EDS servers: not queried yet, because many endpoints are deregistering",
		}
	}
	defer p.drainSlots.Release(1)
	combined := lifecycle.DrainStatus{Drained: true}
	req := request{Type: "gone", ID: endpoint.ID, Addr: endpoint.Addr}
	for r := range peerquery.All[lifecycle.DrainStatus](ctx, p.Ask, p.Roster().Running(), drainQueryTimeout, req) {
		switch {
		case r.Empty: // An empty response comes from an older release, whose clients never had the endpoint.
		case !combined.Drained: // The first server that is behind is the one that is reported.
		case r.Err != nil:
			combined = lifecycle.DrainStatus{Behind: "EDS server at " + r.Server.Gossip.String() + ": no answer"}
		// UnconfirmedClients have removed the endpoint but may still have requests in flight. The caller has to
		// wait for their connections.
		case r.Value.Drained:
			combined.UnconfirmedClients = append(combined.UnconfirmedClients, r.Value.UnconfirmedClients...)
		default:
			combined = r.Value
		}
	}
	return combined
}
