package localfleet

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

// maxInFlight limits the concurrent requests of a Load. A Load also never has more than about 100 ms worth of requests
// in flight, so that an overloaded machine has CPU time left for other processes.
const maxInFlight = 64

// Load is an open-loop load generator: it sends requests through one Envoy at a steady rate, without waiting for
// responses, and records every outcome. Call Stop to end it.
type Load struct {
	// Skipped is the number of requests that were not sent because too many were already in flight. A measurement with
	// many skipped requests is unreliable.
	Skipped atomic.Int64

	cancel context.CancelFunc
	done   chan struct{}

	mu      sync.Mutex
	answers []Answer
	changed chan struct{} // Closed and replaced whenever an answer is recorded.
}

// Sender sends one request, like [Client].
type Sender interface {
	Get(ctx context.Context) Answer
}

// StartLoad sends rate requests per second through c until Stop is called or ctx is done. The caller should set a
// deadline on ctx.
func StartLoad(ctx context.Context, c Sender, rate int) *Load {
	ctx, cancel := context.WithCancel(ctx)
	l := &Load{cancel: cancel, done: make(chan struct{}), changed: make(chan struct{})}
	go l.run(ctx, c, rate)
	return l
}

func (l *Load) run(ctx context.Context, c Sender, rate int) {
	defer close(l.done)
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, min(maxInFlight, 1+rate/10))
	periodic.Every(ctx, time.Second/time.Duration(rate), func() {
		select {
		case slots <- struct{}{}:
		default:
			l.Skipped.Add(1)
			return
		}
		wg.Go(func() {
			defer func() { <-slots }()
			// Requests that are in flight when the load stops must complete, so they are not canceled.
			l.recordAnswer(c.Get(context.WithoutCancel(ctx)))
		})
	})
}

func (l *Load) recordAnswer(a Answer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answers = append(l.answers, a)
	close(l.changed)
	l.changed = make(chan struct{})
}

// Stop ends the load, waits for the requests in flight, and returns every answer
// in the order the requests were sent.
func (l *Load) Stop() Answers {
	l.cancel()
	<-l.done
	return l.Answers()
}

// Answers returns the answers so far, in the order the requests were sent.
func (l *Load) Answers() Answers {
	l.mu.Lock()
	defer l.mu.Unlock()
	answers := slices.Clone(l.answers)
	slices.SortFunc(answers, func(a, b Answer) int { return a.Sent.Compare(b.Sent) })
	return answers
}

// First returns the first answer for which match is true, waiting for one if necessary. It also considers the answers
// that were recorded before the call.
func (l *Load) First(ctx context.Context, match func(Answer) bool) (Answer, error) {
	for next := 0; ; {
		l.mu.Lock()
		fresh, changed := l.answers[next:], l.changed
		l.mu.Unlock()
		if i := slices.IndexFunc(fresh, match); i >= 0 {
			return fresh[i], nil
		}
		next += len(fresh)
		select {
		case <-ctx.Done():
			return Answer{}, context.Cause(ctx)
		case <-changed:
		}
	}
}

// Answers is a list of the outcomes of a Load's requests.
type Answers []Answer

// Failed returns the answers other than a 200 response from an upstream.
func (as Answers) Failed() Answers {
	return slices.DeleteFunc(slices.Clone(as), func(a Answer) bool { return a.Failure() == nil })
}
