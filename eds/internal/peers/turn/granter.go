package turn

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
)

const (
	// leaseTTL is how long a ticket keeps its turn, or its place in the queue, after the last request for it.
	leaseTTL = 2 * time.Second
	// longPollTime is how long the granter delays the reply "queued". The rest of maxStepWait is for the network.
	longPollTime = 250 * time.Millisecond
	// writeRetention is how long grants list a write. It covers a server that was paused for a while. It must be finite,
	// because a write never arrives if its server has died before replicating it.
	writeRetention = time.Minute
	// maxTickets limits the queue, in which each server has about two tickets, and the released tickets.
	maxTickets = 1000
)

// granter grants one turn at a time, in the order of arrival. Its state is only in memory, so a server that takes over
// the role knows neither the current turn nor the recent writes.
type granter struct {
	mu    sync.Mutex
	queue []lease // The first one has the turn.
	// When tickets were given back. A granter that was paused may read a release before the request that it ends.
	released   map[uuid.UUID]time.Time
	recent     Stamps
	reportedAt map[string]time.Time // When each write in recent was reported.
	advanced   chan struct{}        // Closed and replaced at each release.
}

type lease struct {
	ticket  uuid.UUID
	expires time.Time
}

func newGranter() *granter {
	return &granter{
		released:   make(map[uuid.UUID]time.Time),
		recent:     make(Stamps),
		reportedAt: make(map[string]time.Time),
		advanced:   make(chan struct{}),
	}
}

// handle answers a request within longPollTime.
func (g *granter) handle(ctx context.Context, r request) reply {
	if r.Done {
		g.release(time.Now(), r.Ticket, r.Written)
		return reply{}
	}
	ctx, cancel := context.WithTimeout(ctx, longPollTime)
	defer cancel()
	for {
		answer, advanced := g.enqueue(time.Now(), r.Ticket)
		if answer.State != stateQueued {
			return answer
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return answer
		}
	}
}

// enqueue adds a ticket to the queue or renews its lease. The channel is closed when the queue may have advanced.
func (g *granter) enqueue(now time.Time, ticket uuid.UUID) (reply, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.prune(now)
	place := slices.IndexFunc(g.queue, func(l lease) bool { return l.ticket == ticket })
	if place < 0 {
		if _, isReleased := g.released[ticket]; isReleased || len(g.queue) >= maxTickets {
			return reply{State: stateRefused}, nil
		}
		place = len(g.queue)
		g.queue = append(g.queue, lease{ticket: ticket})
	}
	g.queue[place].expires = now.Add(leaseTTL)
	if place > 0 {
		return reply{State: stateQueued}, g.advanced
	}
	return reply{State: stateGranted, Recent: maps.Clone(g.recent)}, nil
}

func (g *granter) release(now time.Time, ticket uuid.UUID, written Stamps) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queue = slices.DeleteFunc(g.queue, func(l lease) bool { return l.ticket == ticket })
	for id, stamp := range written {
		if stamp.Compare(g.recent[id]) > 0 {
			g.recent[id] = stamp
			g.reportedAt[id] = now
		}
	}
	g.prune(now)
	if len(g.released) < maxTickets {
		g.released[ticket] = now
	}
	close(g.advanced)
	g.advanced = make(chan struct{})
}

// prune drops whatever has expired or exceeds its limit. The caller holds mu.
func (g *granter) prune(now time.Time) {
	g.queue = slices.DeleteFunc(g.queue, func(l lease) bool { return !now.Before(l.expires) })
	maps.DeleteFunc(g.released, func(_ uuid.UUID, at time.Time) bool { return now.Sub(at) > leaseTTL })
	g.recent = keepNewest(g.recent)
	for id, at := range g.reportedAt {
		if _, isListed := g.recent[id]; !isListed || now.Sub(at) > writeRetention {
			delete(g.recent, id)
			delete(g.reportedAt, id)
		}
	}
}
