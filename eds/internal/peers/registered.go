package peers

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
)

const (
	reachTimeout = 500 * time.Millisecond // Time allowed for another server to connect to an endpoint.
	// Time allowed for one round of asking whether clients have stopped using an endpoint.
	drainQueryTimeout = 2 * time.Second

	// maxConcurrentDrainQueries limits the number of endpoints for which Gone runs at once. Each query may take a
	// second, and a server handles only 256 concurrent requests of all kinds.
	maxConcurrentDrainQueries = 64
)

// Registered answers other servers' questions about endpoints that registered over HTTP.
type Registered interface {
	// CanReach reports whether the endpoint's port accepts a connection from this server.
	CanReach(ctx context.Context, endpoint probe.Key) bool

	// LocalDrainStatus reports whether this server's clients have stopped using an endpoint that is deregistering. It waits briefly
	// for them.
	LocalDrainStatus(ctx context.Context, endpoint probe.Key) lifecycle.DrainStatus
}

// Reaches asks the other servers to connect to a registered endpoint, as a second opinion. It reports whether any of
// them succeeded, and whether any of them tried.
func (p *Peers) Reaches(ctx context.Context, endpoint probe.Key) (reached, tried bool) {
	req := request{Type: "reaches", ID: endpoint.ID, Addr: endpoint.Addr}
	for r := range peerquery.All[bool](ctx, p.Ask, p.Alive(), reachTimeout, req) {
		if r.Value {
			return true, true // One success is enough.
		}
		tried = tried || r.Err == nil
	}
	return false, tried
}

// Gone asks all other servers whether their clients have stopped using an endpoint that is deregistering.
func (p *Peers) Gone(ctx context.Context, endpoint probe.Key) lifecycle.DrainStatus {
	ctx, cancel := context.WithTimeout(ctx, drainQueryTimeout) // The wait for a slot counts too.
	defer cancel()
	// Try first, because Acquire fails if ctx has already expired.
	if !p.drainSlots.TryAcquire(1) && p.drainSlots.Acquire(ctx, 1) != nil {
		return lifecycle.DrainStatus{
			Behind: "other EDS servers: not queried yet, because many endpoints are deregistering",
		}
	}
	defer p.drainSlots.Release(1)
	all := lifecycle.DrainStatus{Drained: true}
	req := request{Type: "gone", ID: endpoint.ID, Addr: endpoint.Addr}
	for r := range peerquery.All[lifecycle.DrainStatus](ctx, p.Ask, p.Alive(), drainQueryTimeout, req) {
		switch {
		case r.Empty: // An older release, whose clients never had the endpoint.
		case !all.Drained: // The first server that is behind is the one that is reported.
		case r.Err != nil:
			all = lifecycle.DrainStatus{Behind: "EDS server at " + r.Server.Gossip.String() + ": no answer"}
		case r.Value.Drained:
			all.Unsure = append(all.Unsure, r.Value.Unsure...)
		default:
			all = r.Value
		}
	}
	return all
}
