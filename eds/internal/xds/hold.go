package xds

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// A poll that finds nothing new waits for a change instead of being answered at once,
// where its client announces its timeout: Envoy does, with its request_timeout. A second
// of that is left for the network and for slow processes, or half of it if it is short.
const (
	expectedHeader = "X-Envoy-Expected-Rq-Timeout-Ms"
	minExpected    = 100 // ms; it makes no sense to hold for less
	spare          = time.Second
	maxHold        = 5 * time.Second       // within the time-outs of the HTTP server
	endTogether    = 50 * time.Millisecond // waking up is the largest cost of a poll
)

// holdTime is how long a poll with this header may be held; 0 for not at all.
func holdTime(h http.Header) time.Duration {
	ms, err := strconv.ParseInt(h.Get(expectedHeader), 10, 64)
	if err != nil || ms < minExpected {
		return 0
	}
	timeout := time.Duration(min(ms, 2*maxHold.Milliseconds())) * time.Millisecond
	return min(max(timeout/2, timeout-spare), maxHold)
}

// hold holds a poll whose client has what is current, and reports whether that has
// changed. It does not hold a poll for several names, whose single versions are unknown,
// nor more than MaxHeld of one address.
func (s *Server) hold(ctx context.Context, c *ledger.Account, q question, most time.Duration) bool {
	if most == 0 || len(q.names) != 1 || !s.ledger.BeginLongPoll(c, s.opts.MaxHeld) {
		return false
	}
	defer func() { s.ledger.EndLongPoll(c, time.Now()) }()
	news := s.await(ctx, q, most)
	s.logger.Debug("long poll ended", "service", q.names[0], "changed", news)
	return news
}

// await waits until the one name has another version, the time is over, the client
// disconnects, or polls are no longer held. It reports whether the version is another one.
func (s *Server) await(ctx context.Context, q question, most time.Duration) bool {
	news, stop := s.cache.WaitForChange(q.names[0], q.version, q.form)
	defer stop()
	now := time.Now()
	end := time.NewTimer(now.Add(most).Truncate(endTogether).Sub(now))
	defer end.Stop()
	select {
	case <-news:
		return true
	case <-end.C:
	case <-s.holdless:
	case <-ctx.Done():
	}
	return false
}

// EndHolds makes the Server answer the polls that are held, and hold no further one: the
// HTTP server that serves them is about to stop. It may be called any number of times.
func (s *Server) EndHolds() { s.endHolds.Do(func() { close(s.holdless) }) }
