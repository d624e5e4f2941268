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
	reachWithin = 500 * time.Millisecond // for another server to connect to an endpoint
	goneWithin  = 2 * time.Second        // for its clients to let go of one, before it is asked again

	// goneAtOnce limits the endpoints about which the others are asked: each may take a second, and a server answers 256
	// questions at a time, about everything.
	goneAtOnce = 64
)

// Registered knows the endpoints that programs have registered by a request, at this server.
type Registered interface {
	// Reaches reports whether the port of one accepts a connection.
	Reaches(ctx context.Context, endpoint probe.Key) bool

	// Gone says how far the clients of this server are with one that leaves. It waits a moment for them.
	Gone(ctx context.Context, endpoint probe.Key) lifecycle.Gone
}

// Reaches reports whether another server reaches a registered endpoint, and whether any has tried.
func (p *Peers) Reaches(ctx context.Context, endpoint probe.Key) (reached, tried bool) {
	ctx, cancel := context.WithTimeout(ctx, reachWithin)
	defer cancel()
	var (
		asking      sync.WaitGroup
		yes, answer atomic.Bool
	)
	for _, m := range p.others() {
		if m.Liveness != fleet.Alive {
			continue
		}
		asking.Go(func() {
			var there bool
			b, err := p.Ask(ctx, m, encode(question{Peer: "reaches", ID: endpoint.ID, Addr: endpoint.Addr}))
			if err != nil || json.Unmarshal(b, &there) != nil {
				return
			}
			if answer.Store(true); there {
				yes.Store(true)
				cancel() // the others need not be waited for
			}
		})
	}
	asking.Wait()
	return yes.Load(), answer.Load()
}

// Gone asks all other servers whether their clients are done with an endpoint that leaves.
func (p *Peers) Gone(ctx context.Context, endpoint probe.Key) lifecycle.Gone {
	ctx, cancel := context.WithTimeout(ctx, goneWithin)
	defer cancel()
	if !p.leaving.TryAcquire(1) && p.leaving.Acquire(ctx, 1) != nil { // its time may be over from the start
		return lifecycle.Gone{Behind: "other EDS servers: not asked yet, since many endpoints leave"}
	}
	defer p.leaving.Release(1)
	var (
		asking sync.WaitGroup
		mu     sync.Mutex // guards all
		all    = lifecycle.Gone{Gone: true}
	)
	for _, m := range p.others() {
		if m.Liveness != fleet.Alive {
			continue
		}
		asking.Go(func() {
			var one lifecycle.Gone
			b, err := p.Ask(ctx, m, encode(question{Peer: "gone", ID: endpoint.ID, Addr: endpoint.Addr}))
			switch {
			case err == nil && len(b) == 0: // of an earlier version, whose clients never had it
				return
			case err != nil, json.Unmarshal(b, &one) != nil:
				one = lifecycle.Gone{Behind: "EDS server at " + m.Gossip.String() + ": no answer"}
			}
			mu.Lock()
			defer mu.Unlock()
			switch {
			case !all.Gone:
			case one.Gone:
				all.Unsure = append(all.Unsure, one.Unsure...)
			default:
				all = one
			}
		})
	}
	asking.Wait()
	return all
}
