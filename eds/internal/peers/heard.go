package peers

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// heardWithin limits how long a look at what clients say waits for other servers.
const heardWithin = 500 * time.Millisecond

// Others asks all other servers what their clients say of endpoints. all: each has answered. One of an earlier
// version has not.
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
