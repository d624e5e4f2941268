package peers

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// clientQueryTimeout limits how long a query about other servers' clients may take.
const heardWithin = 500 * time.Millisecond

// QueryObservations asks all other servers what their clients report about the given endpoints, for outlier detection.
// complete is true if every server responded. Older releases never respond.
func (p *Peers) Others(ctx context.Context, about loadstats.About) (heard []loadstats.Heard, all bool) {
	ctx, cancel := context.WithTimeout(ctx, heardWithin)
	defer cancel()
	servers := p.others()
	answers := make([]loadstats.Heard, len(servers))
	var asking sync.WaitGroup
	for i, m := range servers {
		if m.Liveness != fleet.Dead {
			asking.Go(func() {
				if b, err := p.Ask(ctx, m, encode(question{Peer: "requests", About: about})); err != nil || json.Unmarshal(b, &answers[i]) != nil {
					answers[i] = loadstats.Heard{}
				}
			})
		}
	}
	asking.Wait()
	for _, a := range answers {
		if a.Machines != nil {
			heard = append(heard, a.Sent())
		}
	}
	return heard, len(heard) == len(servers)
}
