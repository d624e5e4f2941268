package roster

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/google/uuid"
)

// A lost server may only be cut off from this one, and go on serving Envoys. It is called silent unless its address
// refuses connections, which shows that the process has exited.

const (
	// SilencePeriod is how long a silent server is assumed to have clients.
	SilencePeriod = 10 * time.Minute
	// refusalCheckInterval is both the time between two connections to a lost server and the timeout of each.
	refusalCheckInterval = time.Second
)

// silenceEnd returns Server.SilentUntil. The period begins again when this server starts, because its Envoys have moved to
// the other server while it was down.
func (r *Roster) silenceEnd(lastContact time.Time) time.Time {
	if lastContact.Before(r.started) {
		return r.started.Add(SilencePeriod)
	}
	return lastContact.Add(SilencePeriod)
}

// WatchLost checks whether the lost servers refuse connections, until ctx is done. It repeats a check that was refused,
// because a new server may start at that address and be cut off.
func (r *Roster) WatchLost(ctx context.Context, refuses func(context.Context, netip.AddrPort) bool) {
	tick := time.NewTicker(refusalCheckInterval)
	defer tick.Stop()
	for {
		var checks sync.WaitGroup
		for _, s := range r.Servers() {
			if s.State == Lost && time.Now().Before(r.silenceEnd(s.LastContact)) {
				checks.Go(func() {
					ctx, cancel := context.WithTimeout(ctx, refusalCheckInterval)
					defer cancel()
					r.recordRefusal(s.ID, refuses(ctx, s.Gossip))
				})
			}
		}
		checks.Wait()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (r *Roster) recordRefusal(server uuid.UUID, isRefusing bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.known[server]; h != nil {
		h.isRefusing = isRefusing
	}
}
