package await

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	// workers is how long an Envoy's worker threads may continue to use an endpoint after
	// the main thread has acknowledged that it is not served.
	workers = 25 * time.Millisecond

	// orphaned is how long the clients of an EDS server that ended may take to find another.
	// Until then no server knows what they have.
	orphaned = 4 * time.Second

	hold    = 500 * time.Millisecond // that servers wait for their clients before they say no
	travels = 500 * time.Millisecond // for a question and its answer on their way
	pause   = 100 * time.Millisecond // from one question to the next, at least

	waitsAtOnce = 1000
)

// Options are the parts of a Pool.
type Options struct {
	Self    uuid.UUID
	Local   *Local
	Members func() []*fleet.Member
	Ask     func(ctx context.Context, server *fleet.Member, question []byte) ([]byte, error)
}

// Pool asks all EDS servers. Its methods may be called from any goroutine.
type Pool struct {
	Options
	waiting *semaphore.Weighted
	closed  context.Context // done once no wait is to continue
	close   context.CancelFunc
}

// New returns a Pool. Close ends its waits.
func New(opts Options) *Pool {
	p := &Pool{Options: opts, waiting: semaphore.NewWeighted(waitsAtOnce)}
	p.closed, p.close = context.WithCancel(context.Background())
	return p
}

// Close has every wait end at once, now and later.
func (p *Pool) Close() { p.close() }

// Wait returns true once every client has acknowledged what q asks for and has had the time
// to act on it, and how many they are. After most, or when ctx is done, it returns false and names
// what is behind.
//
// A client may change from one server to another while these are asked, and be missed by
// both. So all of them must still say yes a moment later.
func (p *Pool) Wait(ctx context.Context, q Question, most time.Duration) (acked bool, by int, behind []string) {
	if !p.waiting.TryAcquire(1) {
		return false, 0, []string{"this EDS server: too many requests wait already"}
	}
	defer p.waiting.Release(1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.closed, cancel)()
	end, before := time.Now().Add(most), false
	for {
		began, wait := time.Now(), min(hold, max(time.Until(end), 0))
		if before {
			wait = 0
		}
		acked, by, behind = p.ask(ctx, q, wait)
		switch {
		case acked && before:
			return true, by, nil
		case !acked && !time.Now().Before(end):
			return false, by, behind
		}
		rest := time.Until(began.Add(pause))
		if before = acked; acked {
			rest = workers
		}
		if !sleep(ctx, rest) {
			return false, by, append(behind, "this EDS server: it stops, or the request ended")
		}
	}
}

// sleep reports false if ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// ask asks every EDS server once, each of which waits for its clients for so long.
func (p *Pool) ask(ctx context.Context, q Question, hold time.Duration) (acked bool, by int, behind []string) {
	q.Hold = hold.Milliseconds()
	ctx, cancel := context.WithTimeout(ctx, hold+travels)
	defer cancel()
	question, err := json.Marshal(q)
	if err != nil {
		return false, 0, []string{"this EDS server: " + err.Error()}
	}
	servers, lost := p.servers(time.Now())
	answers := make([]Answer, len(servers))
	var asking sync.WaitGroup
	for i, m := range servers {
		asking.Go(func() { answers[i] = p.askOther(ctx, m, question) })
	}
	own := p.Local.Ask(ctx, q)
	asking.Wait()
	all := Answer{Acked: own.Acked && len(lost) == 0, By: own.By, Behind: own.Behind}
	if own.Reason != "" {
		lost = append(lost, "this EDS server: "+own.Reason)
	}
	for i, a := range answers {
		all.Acked, all.By = all.Acked && a.Acked, all.By+max(a.By, 0)
		all.behind(a.Behind)
		if a.Reason != "" {
			lost = append(lost, nameOf(servers[i])+": "+a.Reason)
		}
	}
	return all.Acked, all.By, append(all.Behind, lost...)
}

// servers returns the other EDS servers, and names those that ended a moment ago.
func (p *Pool) servers(now time.Time) (servers []*fleet.Member, lost []string) {
	for _, m := range p.Members() {
		switch {
		case m.Role != fleet.RoleEDS || m.Quarantine != "" || m.ID == p.Self:
		case m.Liveness == fleet.Alive && m.Endpoint.Health != fleet.Draining:
			servers = append(servers, m)
		case now.Before(m.Since.Add(orphaned)):
			lost = append(lost, nameOf(m)+": it ended, and its clients may not have found another server")
		}
	}
	return servers, lost
}

// askOther asks another EDS server.
func (p *Pool) askOther(ctx context.Context, m *fleet.Member, question []byte) (a Answer) {
	b, err := p.Ask(ctx, m, question)
	if err != nil {
		return Answer{Reason: "no answer: it cannot be reached, or is of an earlier version"}
	}
	if err := json.Unmarshal(b, &a); err != nil || len(b) > maxAnswer {
		return Answer{Reason: "its answer cannot be read"}
	}
	for i, node := range a.Behind {
		a.Behind[i] = sanitize.Clean(node)
	}
	a.Reason = sanitize.Clean(a.Reason)
	return a
}

func nameOf(m *fleet.Member) string { return fmt.Sprintf("EDS server %s at %s", m.ID, m.Gossip) }
