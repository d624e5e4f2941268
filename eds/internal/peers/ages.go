package peers

import (
	"context"
	"encoding/json"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// maxPriorStates limits the number of endpoint states in a response. Each takes about 120 bytes.
const maxAges = 50_000

// priorStatesTimeout is how long FetchPriorStates keeps trying. There may be no other server, or only older releases.
const agesWithin = time.Minute

// statesOf returns the state of each self-registered endpoint and when it entered that state. The result is empty until
// the Snapshot has settled.
func statesOf(snap *registry.Snapshot) registry.PriorStates {
	states := make(registry.PriorStates)
	if !snap.Settled {
		return states
	}
	for _, svc := range snap.Services {
		for _, h := range svc.Endpoints {
			if h.ID != uuid.Nil && len(states) < maxAges {
				states[h.ID] = registry.PriorState{State: h.State, Since: h.Since}
			}
		}
	}
	return states
}

// FetchPriorStates waits for another server that has settled, and passes that server's endpoint states to restore. A
// server that has just started uses them to learn how long each endpoint has been in its state.
func (p *Peers) Ages(ctx context.Context, recall func(context.Context, registry.PriorStates)) {
	ctx, cancel := context.WithTimeout(ctx, agesWithin)
	defer cancel()
	tick := time.NewTicker(again)
	defer tick.Stop()
	for {
		for _, m := range p.others() {
			if p.isSilent(m) {
				continue
			}
			asked, cancel := context.WithTimeout(ctx, answerWithin)
			b, err := p.Ask(asked, m, encode(question{Peer: "ages"}))
			cancel()
			var states registry.PriorStates
			// Older releases return no states.
			if err == nil && json.Unmarshal(b, &states) == nil && len(states) > 0 {
				recall(ctx, states)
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
