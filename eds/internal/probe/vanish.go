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
	resentAfter = 200 * time.Millisecond // The earliest that TCP retransmits a lost packet.

	// A response is overdue after this time plus twice the endpoint's slowest response.
	overdueAfter = 50 * time.Millisecond
	vanishAfter  = 550 * time.Millisecond // Time without a sign of life, counted from the first unanswered probe.
	seekLeast    = 400 * time.Millisecond // The shortest search for a sign of life once a response is overdue.
	seekEvery    = 200 * time.Millisecond
	seekMore     = 150 * time.Millisecond // Added if others are overdue too, or this process was short of CPU time.

	// maxOverdue disables the search once this many other endpoints are overdue at the same time. Garbage collection
	// pauses are common, and each search costs packets.
	overdueMost = 8
)

// silence is the period since the first probe that is still unanswered.
type silence struct {
	since   time.Time // Zero if no probe is unanswered.
	overdue bool
}

// overdueAt returns when the response that w is waiting for becomes overdue, and whether that is still to come. On a
// one-shot connection any response may be slow, so it takes half of the timeout.
func (w *watcher) overdueAt() (at time.Time, pending bool) {
	pending = !w.silence.since.IsZero() && !w.silence.overdue && !w.judge.gone
	if !w.way().stays() {
		return w.silence.since.Add(w.timeout() / 2), pending
	}
	return w.silence.since.Add(overdueAfter + 2*w.slowest), pending
}

// onOverdue starts a search for signs of life from the host, if the conditions for that shortcut are met. The search
// allows for two round trips, which an answer relayed by other members takes.
func (w *watcher) onOverdue(now time.Time) {
	w.silence.overdue = true
	w.loop.compare(now)
	if w.way().stays() && w.judge.verdict == Good && !w.place.late && w.calm() && w.inquiry == nil && w.target.Gossip.IsValid() {
		w.seek(max(seekLeast+2*w.slowest, w.silence.since.Add(vanishAfter).Sub(now)))
	}
}

// othersAreHealthy reports whether no other endpoint has timed out recently, and only few are overdue.
func (w *watcher) calm() bool {
	others := w.loop.crowd.others(w.place)
	return others.late == 0 && others.overdue < overdueMost
}

// decayingMax returns the new value of an endpoint's slowest response time, in which older responses count less and
// less.
func slower(slowest, took time.Duration) time.Duration { return max(took, slowest-slowest/16) }

// searchHost looks for any sign of life from the endpoint's host, for at most d.
func (w *watcher) seek(d time.Duration) {
	w.inquire(sought)
	w.question(anySign, func(ctx context.Context) word {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		signs := make(chan struct{}, 1)
		for again := false; ; again = true {
			for _, sign := range w.signs(again) {
				w.loop.wg.Go(func() {
					if sign(ctx, *w.target) {
						select {
						case signs <- struct{}{}:
						default:
						}
					}
				})
			}
			select {
			case <-signs:
				return answers
			case <-ctx.Done():
				return noAnswer
			case <-time.After(seekEvery):
			}
		}
	})
}

// hostChecks returns the ways to get a sign of life from a host. Other members are only asked on a retry.
func (w *watcher) signs(again bool) []func(context.Context, Target) bool {
	signs := []func(context.Context, Target) bool{w.kernel}
	if w.loop.opts.Ping != nil {
		signs = append(signs, w.loop.opts.Ping)
	}
	if again && w.loop.opts.Elsewhere != nil {
		signs = append(signs, w.loop.opts.Elsewhere)
	}
	return signs
}

// kernelResponds reports whether the gossip port accepts or refuses a connection, either of which shows that the host
// is up. If this process lacks the resources to dial, it assumes that the host is up.
func (w *watcher) kernel(ctx context.Context, t Target) bool {
	conn, err := w.loop.opts.Dial(ctx, "tcp", t.Gossip.String())
	if err != nil {
		return dialFailure(err) != unreachable
	}
	_ = conn.Close()
	return true
}

// onHostResult acts on the result of searchHost. If this process was short of CPU time, an answer may be waiting
// unread, so a short extension is enough to find it. If the silence overlaps with that of another vanished host, they
// may have a common cause, and timeouts decide.
func (w *watcher) onSought(said word) {
	since, common := w.inquiry.since, w.silence.since.Before(w.loop.vanishedAt)
	w.endInquiry()
	switch {
	case said == answers || w.judge.gone || common || !w.calm(): // Leave the verdict to the timeouts.
	case w.loop.crowd.others(w.place).overdue > 0 || w.loop.pulse.slowSince(since) || !w.loop.heardAt.After(since):
		w.seek(seekMore)
	default:
		w.judge.vanished()
		w.loop.vanishedAt = time.Now()
	}
}
