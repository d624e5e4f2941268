package sitecheck

import (
	"context"
	"net/netip"
	"sync"
	"time"
)

// visit resolves a host and checks its addresses.
func (w *Watcher) visit(ctx context.Context, host string, r *Record) round {
	found := w.resolve(ctx, host, *r)
	resolved := r.afterLookup(time.Now(), found)
	if r.hasLoss() && !r.Loss.IsUnderWildcard {
		found.isWildcard = w.isUnderWildcard(ctx, host, resolved)
	}
	due := resolved.dueAddresses(time.Now())
	results := make([]Result, len(due))
	var checks sync.WaitGroup
	for i, ip := range due {
		if w.requests.Wait(ctx) == nil {
			checks.Go(func() { results[i] = w.check(ctx, host, ip) })
		}
	}
	checks.Wait()
	found.results = make(map[netip.Addr]Result, len(due))
	for i, ip := range due {
		found.results[ip] = results[i]
	}
	return found
}

func (w *Watcher) check(ctx context.Context, host string, ip netip.Addr) Result {
	mark, result := w.opts.Call(ctx, host, ip)
	if result.Outcome == Passed {
		return w.judgeMark(mark)
	}
	return result
}
