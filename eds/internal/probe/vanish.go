package probe

import (
	"context"
	"time"
)

// This file detects a vanished host faster than three timeouts would. A host without power or network sends nothing at
// all, whereas a running kernel accepts connections even for a process that is stopped, starved or collecting garbage.
// So as soon as a response is overdue, the prober looks for any sign of life from the host. If there is none, the host
// has vanished. This shortcut only applies while all other endpoints respond and none has timed out recently.
// Otherwise, only timeouts decide.
const (
	minRetransmitTimeout = 200 * time.Millisecond // The earliest that TCP retransmits a lost packet.

	// A response is overdue after this time plus twice the endpoint's slowest response.
	overdueAfter    = 50 * time.Millisecond
	vanishAfter     = 550 * time.Millisecond // Time without a sign of life, counted from the first unanswered probe.
	minSearchTime   = 400 * time.Millisecond // The shortest search for a sign of life once a response is overdue.
	searchInterval  = 200 * time.Millisecond
	searchExtension = 150 * time.Millisecond // Added if others are overdue too, or this process was short of CPU time.

	// maxOverdue disables the search once this many other endpoints are overdue at the same time. Garbage collection
	// pauses are common, and each search costs packets.
	maxOverdue = 8
)

// silence is the period since the first probe that is still unanswered.
type silence struct {
	since   time.Time // Zero if no probe is unanswered.
	overdue bool
}

// overdueAt returns when the response that w is waiting for becomes overdue, and whether that is still to come. On a
// one-shot connection any response may be slow, so it takes half of the timeout.
func (w *watcher) overdueAt() (at time.Time, pending bool) {
	pending = !w.silence.since.IsZero() && !w.silence.overdue && !w.detector.down
	if !w.mode().isPersistent() {
		return w.silence.since.Add(w.timeout() / 2), pending
	}
	return w.silence.since.Add(overdueAfter + 2*w.slowest), pending
}

// onOverdue starts a search for signs of life from the host, if the conditions for that shortcut are met. The search
// allows for two round trips, which an answer relayed by other members takes.
func (w *watcher) onOverdue(now time.Time) {
	w.silence.overdue = true
	w.loop.crossCheck(now)
	if w.mode().isPersistent() && w.detector.verdict == Good && !w.timeoutStatus.timedOut &&
		w.othersAreHealthy() && w.inquiry == nil && w.target.Gossip.IsValid() {
		w.searchHost(max(minSearchTime+2*w.slowest, w.silence.since.Add(vanishAfter).Sub(now)))
	}
}

// othersAreHealthy reports whether no other endpoint has timed out recently, and only few are overdue.
func (w *watcher) othersAreHealthy() bool {
	others := w.loop.timeouts.without(w.timeoutStatus)
	return others.timedOut == 0 && others.overdue < maxOverdue
}

// decayingMax returns the new value of an endpoint's slowest response time, in which older responses count less and
// less.
func decayingMax(slowest, took time.Duration) time.Duration { return max(took, slowest-slowest/16) }

// searchHost looks for any sign of life from the endpoint's host, for at most d.
func (w *watcher) searchHost(d time.Duration) {
	w.startInquiry(eventHostResult)
	w.askWitness(witnessHost, func(ctx context.Context) witnessResult {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		signs := make(chan struct{}, 1)
		for isRetry := false; ; isRetry = true {
			for _, check := range w.hostChecks(isRetry) {
				w.loop.wg.Go(func() {
					if check(ctx, *w.target) {
						select {
						case signs <- struct{}{}:
						default:
						}
					}
				})
			}
			select {
			case <-signs:
				return resultAnswered
			case <-ctx.Done():
				return resultNoAnswer
			case <-time.After(searchInterval):
			}
		}
	})
}

// hostChecks returns the ways to get a sign of life from a host. Other members are only asked on a retry.
func (w *watcher) hostChecks(isRetry bool) []func(context.Context, Target) bool {
	checks := []func(context.Context, Target) bool{w.kernelResponds}
	if w.loop.opts.Ping != nil {
		checks = append(checks, w.loop.opts.Ping)
	}
	if isRetry && w.loop.opts.ChallengeIndirectly != nil {
		checks = append(checks, w.loop.challengeIndirectly)
	}
	return checks
}

// kernelResponds reports whether the gossip port accepts or refuses a connection, either of which shows that the host
// is up. If this process lacks the resources to dial, it assumes that the host is up.
func (w *watcher) kernelResponds(ctx context.Context, t Target) bool {
	conn, err := w.loop.opts.Dial(ctx, "tcp", t.Gossip.String())
	if err != nil {
		return classifyDialError(err) != eventUnreachable
	}
	_ = conn.Close()
	return true
}

// onHostResult acts on the result of searchHost. If this process was short of CPU time, an answer may be waiting
// unread, so a short extension is enough to find it. If the silence overlaps with that of another vanished host, they
// may have a common cause, and timeouts decide.
func (w *watcher) onHostResult(result witnessResult) {
	since, overlaps := w.inquiry.since, w.silence.since.Before(w.loop.vanishedAt)
	w.cancelInquiry()
	switch {
	case result == resultAnswered || w.detector.down || overlaps || !w.othersAreHealthy(): // Leave the verdict to the timeouts.
		// The silence may not be the host's fault: others are overdue too, this process was short of CPU time, or no
	// endpoint has responded since the search began.
	case w.loop.timeouts.without(w.timeoutStatus).overdue > 0 ||
		w.loop.pauses.starvedSince(since) || !w.loop.lastResponseAt.After(since):
		w.searchHost(searchExtension)
	default:
		w.detector.onHostVanished()
		w.loop.vanishedAt = time.Now()
	}
}
