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
const clientQueryTimeout = 500 * time.Millisecond

// QueryObservations asks all other servers what their clients report about the given endpoints, for outlier detection.
// complete is true if every server responded. Older releases never respond.
func (p *Peers) QueryObservations(
	ctx context.Context,
	about loadstats.EndpointSet,
) (observations []loadstats.ServerEvidence, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, clientQueryTimeout)
	defer cancel()
	servers := p.otherServers()
	answers := make([]loadstats.ServerEvidence, len(servers))
	var wg sync.WaitGroup
	for i, m := range servers {
		if m.Liveness != fleet.Dead {
			wg.Go(func() {
				if b, err := p.Ask(ctx, m, encode(request{Type: "requests", About: about})); err != nil ||
					json.Unmarshal(b, &answers[i]) != nil {
					answers[i] = loadstats.ServerEvidence{}
				}
			})
		}
	}
	wg.Wait()
	for _, a := range answers {
		if a.Machines != nil {
			observations = append(observations, a.Truncated())
		}
	}
	return observations, len(observations) == len(servers)
}
