package peers

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/fleet"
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
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	var (
		wg                      sync.WaitGroup
		anyReached, anyAnswered atomic.Bool
	)
	for _, m := range p.otherServers() {
		if m.Liveness != fleet.Alive {
			continue
		}
		wg.Go(func() {
			var ok bool
			b, err := p.Ask(ctx, m, encode(request{Type: "reaches", ID: endpoint.ID, Addr: endpoint.Addr}))
			if err != nil || json.Unmarshal(b, &ok) != nil {
				return
			}
			if anyAnswered.Store(true); ok {
				anyReached.Store(true)
				cancel() // One success is enough.
			}
		})
	}
	wg.Wait()
	return anyReached.Load(), anyAnswered.Load()
}

// Gone asks all other servers whether their clients have stopped using an endpoint that is deregistering.
func (p *Peers) Gone(ctx context.Context, endpoint probe.Key) lifecycle.DrainStatus {
	ctx, cancel := context.WithTimeout(ctx, drainQueryTimeout)
	defer cancel()
	// Try first, because Acquire fails if ctx has already expired.
	if !p.drainSlots.TryAcquire(1) && p.drainSlots.Acquire(ctx, 1) != nil {
		return lifecycle.DrainStatus{
			Behind: "other EDS servers: not queried yet, because many endpoints are deregistering",
		}
	}
	defer p.drainSlots.Release(1)
	var (
		wg  sync.WaitGroup
		mu  sync.Mutex // Guards all.
		all = lifecycle.DrainStatus{Drained: true}
	)
	for _, m := range p.otherServers() {
		if m.Liveness != fleet.Alive {
			continue
		}
		wg.Go(func() {
			var one lifecycle.DrainStatus
			b, err := p.Ask(ctx, m, encode(request{Type: "gone", ID: endpoint.ID, Addr: endpoint.Addr}))
			switch {
			case err == nil && len(b) == 0: // An older release, whose clients never had the endpoint.
				return
			case err != nil, json.Unmarshal(b, &one) != nil:
				one = lifecycle.DrainStatus{Behind: "EDS server at " + m.Gossip.String() + ": no answer"}
			}
			mu.Lock()
			defer mu.Unlock()
			switch {
			case !all.Drained:
			case one.Drained:
				all.Unsure = append(all.Unsure, one.Unsure...)
			default:
				all = one
			}
		})
	}
	wg.Wait()
	return all
}
