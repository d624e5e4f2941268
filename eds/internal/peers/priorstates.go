package peers

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// maxPriorStates limits the number of endpoint states in a response. Each takes about 120 bytes.
const maxPriorStates = 50_000

// priorStatesTimeout is how long FetchPriorStates keeps trying. There may be no other server.
const priorStatesTimeout = time.Minute

// statesOf returns the state of each self-registered endpoint and when it entered that state. The result is empty until
// the Snapshot has settled, meaning that this server has finished discovering the fleet.
func statesOf(snap *registry.Snapshot) registry.PriorStates {
	states := make(registry.PriorStates)
	if !snap.Knowledge.HasSettled() {
		return states
	}
	for _, svc := range snap.Services {
		for _, e := range svc.Endpoints {
			if e.ID != uuid.Nil && len(states) < maxPriorStates {
				states[e.ID] = registry.PriorState{State: e.State, Since: e.Since}
			}
		}
	}
	return states
}

// FetchPriorStates waits for another server that has finished starting, and calls the given function with that server's
// endpoint states. A server that has just started uses them to learn how long each endpoint has been in its state.
func (p *Peers) FetchPriorStates(ctx context.Context, restore func(context.Context, registry.PriorStates)) {
	ctx, cancel := context.WithTimeout(ctx, priorStatesTimeout)
	defer cancel()
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	for {
		for _, m := range p.Roster().Expected() {
			if p.isUnreachable(m) {
				continue
			}
			states := agesCall.One(ctx, p.Ask, m, requestTimeout, struct{}{}).Value
			if len(states) > 0 { // A server that has just started may have none either.
				restore(ctx, states)
				return
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
