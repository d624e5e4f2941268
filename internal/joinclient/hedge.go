package joinclient

import (
	"context"
	"errors"
	"sync"
	"time"
)

// maxHedgeDelay is how long a server may take to respond before the next server is asked too.
const maxHedgeDelay = 500 * time.Millisecond

// firstReply asks the servers in order, with hedged requests, and returns the first successful reply. The next server is
// asked as soon as one fails or after a short delay, so servers that are off cannot use up the deadline of ctx.
func firstReply(
	ctx context.Context,
	servers []string,
	ask func(ctx context.Context, server string) (reply, error),
) (reply, error) {
	delay := maxHedgeDelay
	if deadline, ok := ctx.Deadline(); ok { // The last server gets at least half of the time.
		delay = min(delay, time.Until(deadline)/time.Duration(2*max(len(servers), 1)))
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		reply
		index int
		err   error
	}
	results, errs := make(chan result, len(servers)), make([]error, len(servers))
	for asked, failed := 0, 0; failed < len(servers); {
		if index := asked; index < len(servers) {
			wg.Go(func() {
				r, err := ask(ctx, servers[index])
				results <- result{r, index, err}
			})
			asked++
		}
		var askNext <-chan time.Time
		if asked < len(servers) {
			askNext = time.After(delay)
		}
		select {
		case <-askNext:
		case r := <-results:
			if r.err == nil {
				return r.reply, nil
			}
			errs[r.index] = r.err
			failed++
		}
	}
	return reply{}, errors.Join(errs...)
}
