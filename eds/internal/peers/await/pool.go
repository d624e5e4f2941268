package await

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	// envoyWorkerDelay is how long Envoy's worker threads may keep using an endpoint after its main thread has
	// acknowledged the removal.
	envoyWorkerDelay = 25 * time.Millisecond

	// reconnectGracePeriod is how long the clients of a stopped EDS server may take to connect to another one. Until
	// then, no server knows which endpoints they have.
	reconnectGracePeriod = 4 * time.Second

	longPollTimeout    = 500 * time.Millisecond // How long a server waits for its clients before it answers no.
	roundTripAllowance = 500 * time.Millisecond // Extra time for the network round trip.
	minPollInterval    = 100 * time.Millisecond // Minimum time between two rounds of questions.

	maxConcurrentWaits = 1000
)

// Options holds the dependencies of a Pool.
type Options struct {
	Local  *Local
	Roster func() roster.List
	Ask    func(ctx context.Context, server *fleet.Member, question []byte) ([]byte, error)
	// Missing describes the clients of a service that no server can reach. An empty name selects the clients that
	// subscribe to routes. It may be nil.
	Missing func(service string) []string
}

// Pool waits for acknowledgements from the clients of all EDS servers. It is safe for concurrent use.
type Pool struct {
	Options
	waiting *semaphore.Weighted
	closed  context.Context // Canceled by Close.
	close   context.CancelFunc
}

// New returns a Pool. Call Close to cancel its waits.
func New(opts Options) *Pool {
	p := &Pool{Options: opts, waiting: semaphore.NewWeighted(maxConcurrentWaits)}
	p.closed, p.close = context.WithCancel(context.Background())
	return p
}

// Close makes all current and future calls to Wait return immediately.
func (p *Pool) Close() { p.close() }

// Wait blocks until every client has acknowledged the state that q describes and has had time to act on it, and returns
// true and the number of clients. After the timeout, or when ctx is done, it returns false and lists the clients and
// servers that are behind.
//
// Wait works in rounds, in each of which it long-polls every EDS server with q. A client that moves between servers
// during a round can be missed by both, so Wait requires two successful rounds in a row.
func (p *Pool) Wait(
	ctx context.Context,
	q Question,
	timeout time.Duration,
) (acked bool, ackedClients int, behind []string) {
	if !p.waiting.TryAcquire(1) {
		return false, 0, []string{"this EDS server: too many requests are already waiting"}
	}
	defer p.waiting.Release(1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.closed, cancel)()
	deadline, confirming := time.Now().Add(timeout), false
	for {
		began, wait := time.Now(), min(longPollTimeout, max(time.Until(deadline), 0))
		if confirming {
			wait = 0
		}
		acked, ackedClients, behind = p.askAll(ctx, q, wait)
		switch {
		case acked && confirming:
			return true, ackedClients, nil
		case !acked && !time.Now().Before(deadline):
			return false, ackedClients, behind
		}
		delay := time.Until(began.Add(minPollInterval))
		// A successful round is confirmed by a second one, after Envoy's workers have had time to apply the change.
		if confirming = acked; acked {
			delay = envoyWorkerDelay
		}
		if backoff.Sleep(ctx, delay) != nil || ctx.Err() != nil {
			return false, ackedClients, append(behind,
				"this EDS server: it is shutting down, or the request was canceled")
		}
	}
}

// askAll sends q to every EDS server, including this one, and combines the answers. Each server waits up to maxWait for
// its clients.
func (p *Pool) askAll(
	ctx context.Context,
	q Question,
	maxWait time.Duration,
) (acked bool, ackedClients int, behind []string) {
	q.Hold = maxWait.Milliseconds()
	ctx, cancel := context.WithTimeout(ctx, maxWait+roundTripAllowance)
	defer cancel()
	question, err := json.Marshal(q)
	if err != nil {
		return false, 0, []string{"this EDS server: " + err.Error()}
	}
	servers, blockers := p.servers(time.Now())
	answers := make([]Answer, len(servers))
	var wg sync.WaitGroup
	for i, m := range servers {
		wg.Go(func() { answers[i] = p.askOther(ctx, m, question) })
	}
	local := p.Local.Ask(ctx, q)
	wg.Wait()
	if p.Missing != nil {
		blockers = append(blockers, p.Missing(q.Service)...)
	}
	all := Answer{Acked: local.Acked && len(blockers) == 0, AckedClients: local.AckedClients, Behind: local.Behind}
	if local.Reason != "" {
		blockers = append(blockers, "this EDS server: "+local.Reason)
	}
	for i, a := range answers {
		all.Acked, all.AckedClients = all.Acked && a.Acked, all.AckedClients+max(a.AckedClients, 0)
		all.addLagging(a.Behind)
		if a.Reason != "" {
			blockers = append(blockers, serverName(servers[i])+": "+a.Reason)
		}
	}
	return all.Acked, all.AckedClients, append(all.Behind, blockers...)
}

// servers returns the other running EDS servers, and a message for each server that stopped within
// reconnectGracePeriod.
func (p *Pool) servers(now time.Time) (servers []*fleet.Member, departed []string) {
	for _, s := range p.Roster() {
		switch {
		case s.Absent || s.State == roster.Dismissed:
		case s.State == roster.Active:
			servers = append(servers, s.Member)
		case now.Before(s.StoppedAt.Add(reconnectGracePeriod)):
			departed = append(departed,
				serverName(s.Member)+": it stopped, and its clients may not have reconnected to another server yet")
		}
	}
	return servers, departed
}

// askOther sends an encoded question to another EDS server, and sanitizes its answer.
func (p *Pool) askOther(ctx context.Context, m *fleet.Member, question []byte) (a Answer) {
	b, err := p.Ask(ctx, m, question)
	if err != nil {
		return Answer{Reason: "no answer: it cannot be reached, or runs an earlier version"}
	}
	if err := json.Unmarshal(b, &a); err != nil || len(b) > maxAnswerSize {
		return Answer{Reason: "its answer cannot be read"}
	}
	for i, node := range a.Behind {
		a.Behind[i] = sanitize.Clean(node)
	}
	a.Reason = sanitize.Clean(a.Reason)
	return a
}

func serverName(m *fleet.Member) string { return fmt.Sprintf("EDS server %s at %s", m.ID, m.Gossip) }
