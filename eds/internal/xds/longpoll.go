package xds

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// If a poll finds nothing new and its client announces a timeout, as Envoy does with its request_timeout, the poll
// becomes a long poll that waits for a change. The server responds one second before that timeout, or halfway through a
// short timeout, to allow for the network and for slow processes.
const (
	timeoutHeader    = "X-Envoy-Expected-Rq-Timeout-Ms"
	minTimeoutMillis = 100 // Long polling is pointless with a shorter timeout.
	timeoutMargin    = time.Second
	// Deadlines are aligned to this, because waking up is the largest cost of a poll.
	wakeupGranularity = 50 * time.Millisecond
)

// MaxLongPoll is the longest that a poll waits for a change.
const MaxLongPoll = 5 * time.Second

// longPollDuration returns how long a poll with these headers may wait, or 0 if it must be answered immediately.
func longPollDuration(h http.Header) time.Duration {
	ms, err := strconv.ParseInt(h.Get(timeoutHeader), 10, 64)
	if err != nil || ms < minTimeoutMillis {
		return 0
	}
	timeout := time.Duration(min(ms, 2*MaxLongPoll.Milliseconds())) * time.Millisecond
	return min(max(timeout/2, timeout-timeoutMargin), MaxLongPoll)
}

// longPoll waits for a change on behalf of an up-to-date client, and reports whether there was one. It returns
// immediately for a poll with several names, because their individual versions are unknown, and if the client's address
// already has MaxLongPolls polls waiting.
func (s *Server) longPoll(ctx context.Context, c *ledger.Account, q pollQuery, maxWait time.Duration) bool {
	if maxWait == 0 || len(q.names) != 1 || !s.ledger.BeginLongPoll(c, s.opts.MaxLongPolls) {
		return false
	}
	defer func() { s.ledger.EndLongPoll(c, time.Now()) }()
	changed := s.awaitChange(ctx, q, maxWait)
	s.logger.Debug("long poll ended", "service", q.names[0], "changed", changed)
	return changed
}

// awaitChange waits until the version of the polled service changes, the time is up, the client disconnects, or
// EndLongPolls is called. It reports whether the version changed.
func (s *Server) awaitChange(ctx context.Context, q pollQuery, maxWait time.Duration) bool {
	changed, stop := s.cache.WaitForChange(q.names[0], q.version, q.variant)
	defer stop()
	now := time.Now()
	end := time.NewTimer(now.Add(maxWait).Truncate(wakeupGranularity).Sub(now))
	defer end.Stop()
	select {
	case <-changed:
		return true
	case <-end.C:
	case <-s.longPollsEnded:
	case <-ctx.Done():
	}
	return false
}

// EndLongPolls answers all waiting polls and disables long polling. Call it before stopping the HTTP server. It is
// idempotent.
func (s *Server) EndLongPolls() { s.endLongPollsOnce.Do(func() { close(s.longPollsEnded) }) }
