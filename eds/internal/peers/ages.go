package peers

import (
	"context"
	"encoding/json"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// maxAges is of how many endpoints a server says since when they are in their states: each takes some 120 bytes.
const maxAges = 50_000

// agesWithin is how long a server asks for ages: there may be no other one, or only such of earlier releases.
const agesWithin = time.Minute

// statesOf returns the state of each endpoint that registered itself.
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

// Ages waits for another server that knows the fleet, and hands over since when endpoints are in their states. It is for
// a server that has just started.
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
			if err == nil && json.Unmarshal(b, &states) == nil && len(states) > 0 { // one of an earlier release has none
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
