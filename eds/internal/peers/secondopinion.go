package peers

import (
	"context"

	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// IsRegisteredAlive reports whether the application of a registered endpoint is alive although its port refuses
// connections from this server. The refusal may come from a firewall, unless the endpoint is on this machine. The
// application counts as alive if another EDS server reaches it or, if no other server has tried, if it still keeps its
// registration request open. The other servers' answer is recorded in the store, so that a refusal which they have not
// confirmed ends the registration only at this server.
func (p *Peers) IsRegisteredAlive(ctx context.Context, endpoint probe.Key, registrations *regstore.Store) bool {
	if hostos.From(ctx).HasAddr(endpoint.Addr.Addr()) {
		return false
	}
	opinion := p.AskToReach(ctx, endpoint)
	if ctx.Err() == nil {
		// The opinion belongs to the probe's result, which outlasts a change of the record.
		registrations.Observe(endpoint, regstore.AnyRevision, opinion)
	}
	_, requestIsOpen := registrations.Status(endpoint)
	return opinion == regstore.Reached || (opinion != regstore.NotReached && requestIsOpen)
}

// maxTimeoutQueries limits the concurrent queries to other servers about endpoints that time out. All endpoints of a
// lost machine time out at once, and another server handles only 256 concurrent requests of all kinds.
const maxTimeoutQueries = 64

// ReachedByPeer returns a function that reports whether another EDS server can connect to a registered endpoint. An
// open registration request is no evidence here, because it stays open when its machine loses power.
func (p *Peers) ReachedByPeer() func(context.Context, probe.Target) bool {
	slots := semaphore.NewWeighted(maxTimeoutQueries)
	return func(ctx context.Context, t probe.Target) bool {
		if slots.Acquire(ctx, 1) != nil {
			return false
		}
		defer slots.Release(1)
		return p.AskToReach(ctx, t.Key) == regstore.Reached
	}
}
