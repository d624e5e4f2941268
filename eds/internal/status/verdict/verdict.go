// Package verdict gives the notifier and Prometheus the verdict of `rollcall status`, which merges the reports of all
// EDS servers. The verdict is computed only when somebody reads it, so a fleet that uses neither pays nothing.
package verdict

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
)

const (
	// A verdict is reused for costFactor times as long as it took to compute, within these limits. A large fleet
	// therefore spends about 5% of a core on it, however many readers there are.
	costFactor  = 20
	minLifetime = time.Second
	maxLifetime = time.Minute
)

// Sources are the inputs of the verdict. Both are required.
type Sources struct {
	Local func(now time.Time) status.Input
	// Peers returns the other servers' reports, and lists the servers that did not respond. It must not wait long for
	// them, so that a server that is cut off still reaches a verdict. It fails only if ctx is done.
	Peers func(ctx context.Context) ([]status.Report, []client.Server, error)
}

// Cache computes the verdict on demand. It is safe for concurrent use.
type Cache struct {
	sources  Sources
	requests chan chan struct{} // Run closes each channel that it receives as soon as latest is up to date.
	latest   atomic.Pointer[client.Verdict]
}

// NewCache returns a Cache, which computes nothing until Run is called.
func NewCache(sources Sources) *Cache {
	return &Cache{sources: sources, requests: make(chan chan struct{})}
}

// Run computes the verdict for the callers of Get until ctx is done.
func (c *Cache) Run(ctx context.Context) {
	var expires time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case done := <-c.requests:
			if !time.Now().Before(expires) {
				lifetime := c.refresh(ctx)
				expires = time.Now().Add(lifetime)
			}
			close(done)
		}
	}
}

// refresh computes the verdict, and returns how long it may be reused.
func (c *Cache) refresh(ctx context.Context) time.Duration {
	others, unreachable, err := c.sources.Peers(ctx)
	if err != nil {
		return 0
	}
	began := time.Now() // Waiting for a hung server costs no CPU time, so it must not delay the next verdict.
	c.latest.Store(new(status.AllProblems(c.sources.Local(began), others, unreachable)))
	// Each server also computes a report for the verdict of every other, which costs about as much.
	cost := time.Since(began) * time.Duration(1+len(others))
	return min(max(costFactor*cost, minLifetime), maxLifetime)
}

// Get returns the current verdict, which lists every problem and must not be modified. If ctx is done first, it returns
// the previous verdict, or nil if there is none.
func (c *Cache) Get(ctx context.Context) *client.Verdict {
	done := make(chan struct{})
	select {
	case c.requests <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
	return c.latest.Load()
}
