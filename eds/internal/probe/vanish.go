package probe

import (
	"context"
	"slices"
	"time"
)

// This file detects a vanished machine faster than three timeouts would. A machine without power or network sends
// nothing at all, whereas a running kernel accepts connections even for a process that is stopped, starved or
// collecting garbage. So as soon as a response is overdue, the prober looks for any sign of life from the machine. If
// there is none, the machine has vanished, and so has each of its endpoints whose response is overdue. This shortcut
// only applies while the other machines respond. Otherwise, only timeouts decide.
//
// Detection takes the time until the next probe, plus the wait for a sign of life. That wait is what keeps live endpoints
// in service, so do not shorten it to save time.
const (
	minRetransmitTimeout = 200 * time.Millisecond // The earliest that TCP retransmits a lost packet.

	// A response is overdue after this time plus twice the endpoint's slowest response.
	overdueAfter      = 50 * time.Millisecond
	vanishAfter       = 550 * time.Millisecond // Time without a sign of life, counted from the first unanswered probe.
	minSearchTime     = 400 * time.Millisecond // The shortest search for a sign of life once a response is overdue.
	searchInterval    = 200 * time.Millisecond
	searchExtension   = 150 * time.Millisecond // Added if this process was short of CPU time, or no endpoint has responded.
	extensionInterval = 50 * time.Millisecond
	maxSearchTime     = 2 * time.Second // A search is not extended once the silence has lasted this long.

	// If the network may be losing packets, a second and denser search follows the first. Together they make at least
	// 28 attempts, all of which fail less than once in 100 million times even if 30% of the packets are lost.
	secondSearchTime     = 350 * time.Millisecond
	secondSearchInterval = 100 * time.Millisecond

	// maxOverdue disables the search once this many other machines are overdue at the same time. Garbage collection
	// pauses are common, and each search costs packets.
	maxOverdue = 8

	maxNeighbours = 3 // How many of a machine's other endpoints a search asks about.
)

// silence is the period since the first probe that is still unanswered.
type silence struct {
	since         time.Time // Zero if no probe is unanswered.
	overdue       bool
	followsLosses bool // An endpoint of the machine had recently timed out when the search began.
	searchedTwice bool // The second search has begun.
}

// firstResponse is the first response from any endpoint after a search began. It shows that this server's own network
// works from then on, and says nothing about the search's earlier attempts.
type firstResponse struct {
	at time.Time // Zero until it arrives.
}

func (r *firstResponse) cameBefore(t time.Time) bool { return !r.at.IsZero() && r.at.Before(t) }

func (l *loop) awaitResponse() *firstResponse {
	if l.nextResponse == nil {
		l.nextResponse = new(firstResponse)
	}
	return l.nextResponse
}

func (l *loop) recordResponse(now time.Time) {
	if l.nextResponse != nil {
		l.nextResponse.at = now
		l.nextResponse = nil
	}
}

// overdueAt returns when the response that w is waiting for becomes overdue, and whether that is still to come. On a
// one-shot connection any response may be slow, so it takes half of the timeout. If the machine has vanished, a long
// timeout does not apply, because a completed handshake would already be a sign of life.
func (w *watcher) overdueAt() (at time.Time, pending bool) {
	pending = !w.silence.since.IsZero() && !w.silence.overdue && !w.detector.down
	switch {
	case w.mode().isPersistent():
		return w.silence.since.Add(overdueAfter + 2*w.slowest), pending
	case w.machine.vanished:
		return w.silence.since.Add(min(w.timeout(), DefaultTimeout) / 2), pending
	default:
		return w.silence.since.Add(w.timeout() / 2), pending
	}
}

// onOverdue starts a search for signs of life from the machine, unless there has been one since the probe was sent. The
// search allows for two round trips, which an answer relayed by other members takes.
func (w *watcher) onOverdue(now time.Time) {
	w.silence.overdue = true
	w.loop.crossCheck(now)
	switch m := w.machine; {
	case m.vanished:
		w.vanish(now)
	case !m.lastSignOfLife.Before(w.silence.since), m.isBeingSearched():
		// The machine is known to be up, or another watcher is already searching.
	case !w.target.Gossip.IsValid():
		w.loop.markQuiet(m, now) // There is no port to search, but the check's own handshake has not completed.
	case w.detector.verdict == Good && w.inquiry == nil && w.otherMachines().overdue < maxOverdue:
		w.loop.markQuiet(m, now)
		m.searcher, w.silence.followsLosses = w, m.timeouts.timedOut > 0
		w.searchHost(max(minSearchTime+2*w.slowest, w.silence.since.Add(vanishAfter).Sub(now)), searchInterval)
	}
}

// decayingMax returns the new value of an endpoint's slowest response time, in which older responses count less and
// less.
func decayingMax(slowest, took time.Duration) time.Duration { return max(took, slowest-slowest/16) }

// searchHost looks for any sign of life from the endpoint's machine, at the given interval and for at most d.
func (w *watcher) searchHost(d, interval time.Duration) {
	w.startInquiry(eventHostResult)
	w.inquiry.lastAttemptAt = w.inquiry.since.Add((d - overdueAfter - w.slowest).Truncate(interval))
	w.inquiry.firstResponse = w.loop.awaitResponse()
	neighbours := w.neighbours()
	w.askWitness(witnessHost, func(ctx context.Context) witnessResult {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		signs := make(chan struct{}, 1)
		try := func(check func(context.Context, Target) bool, t *Target) {
			w.loop.wg.Go(func() {
				if check(ctx, *t) {
					select {
					case signs <- struct{}{}:
					default:
					}
				}
			})
		}
		for isRetry := false; ; isRetry = true {
			for _, check := range w.hostChecks(isRetry) {
				try(check, w.target)
			}
			if isRetry {
				for _, neighbour := range neighbours {
					try(w.loop.isReachedByOthers, neighbour)
				}
			}
			select {
			case <-signs:
				return resultAnswered
			case <-ctx.Done():
				return resultNoAnswer
			case <-time.After(interval):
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

// neighbours returns a few other endpoints in service on w's machine. Other members get no answer from w's own process if
// that has exited or hangs, which says nothing about the machine.
func (w *watcher) neighbours() (targets []*Target) {
	for _, other := range w.machine.watchers {
		canBeAskedAbout := other.target.Registered || other.target.Gossip.IsValid()
		if other != w && other.detector.verdict == Good && canBeAskedAbout {
			targets = append(targets, other.target)
		}
		if len(targets) == maxNeighbours {
			break
		}
	}
	return targets
}

// isReachedByOthers reports whether another EDS server or member gets an answer from an endpoint.
func (l *loop) isReachedByOthers(ctx context.Context, t Target) bool {
	if t.Registered {
		return l.opts.ReachedByPeer != nil && l.opts.ReachedByPeer(ctx, t)
	}
	return l.challengeIndirectly(ctx, t)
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

// onHostResult acts on the result of searchHost. The first row that matches applies:
//
//	Situation                                                         Action
//	There was a sign of life                                          The machine is alive
//	The endpoint is already down, or its silence overlaps an outage   None
//	Packets may be getting lost, and this was the first search        Search again, more densely
//	This server was short of CPU time                                 Extend the search, up to maxSearchTime
//	No endpoint responded before the search's last attempt            Extend the search, up to maxSearchTime
//	Otherwise                                                         The machine has vanished
func (w *watcher) onHostResult(result witnessResult) {
	now := time.Now()
	search := w.inquiry
	others := w.otherMachines()
	w.cancelInquiry()
	othersAreSilent := others.quiet > 0 || others.overdue >= maxOverdue
	hasOwnNetworkWorked := search.firstResponse.cameBefore(search.lastAttemptAt)
	switch {
	case result == resultAnswered:
		w.loop.markAlive(w.machine, now)
	case w.detector.down || w.silence.since.Before(w.loop.outageAt) || othersAreSilent:
		// Machines that are silent at the same time may have a common cause, so timeouts decide.
	case !w.silence.searchedTwice && (w.silence.followsLosses || w.loop.timeouts.slow > w.machine.timeouts.slow):
		w.silence.searchedTwice = true
		w.searchHost(secondSearchTime+2*w.slowest, secondSearchInterval)
		w.loop.probeMachine(w.machine, now)
		w.loop.probeAnotherMachine(w.machine, now)
	case w.loop.pauses.starvedSince(search.since) || !hasOwnNetworkWorked:
		// An answer may be waiting unread, or this server's own network may have failed.
		if now.Sub(w.silence.since) < maxSearchTime {
			w.searchHost(searchExtension+w.slowest, extensionInterval)
			if !hasOwnNetworkWorked {
				w.inquiry.firstResponse = search.firstResponse // A response that came too late still counts for the extension.
			}
			w.loop.probeAnotherMachine(w.machine, now)
		}
	default:
		w.loop.onMachineVanished(w.machine, now)
	}
}

// probeMachine sends a probe to each endpoint of m that is in service and not being probed, and returns the watchers of
// all those in service.
func (l *loop) probeMachine(m *machine, now time.Time) []*watcher {
	inService := slices.DeleteFunc(slices.Clone(m.watchers), func(w *watcher) bool { return w.detector.verdict != Good })
	for _, w := range inService {
		if !w.waiting {
			w.probe(now)
		}
		l.reschedule(w)
	}
	return inService
}

// probeAnotherMachine brings forward the next probe of an endpoint that is not on m. Its response will show that this
// server's own network works, which could otherwise take a whole interval in a fleet with few other endpoints.
func (l *loop) probeAnotherMachine(m *machine, now time.Time) {
	i := slices.IndexFunc(l.schedule, func(w *watcher) bool {
		return w.machine != m && !w.waiting && w.detector.verdict == Good
	})
	if i >= 0 && now.Before(l.schedule[i].nextTick) {
		l.schedule[i].nextTick = now
		l.reschedule(l.schedule[i])
	}
}

// onMachineVanished marks the endpoints of m whose response is overdue as vanished. Each other endpoint is marked once
// its own response is overdue, so that no endpoint is removed without having missed a probe of its own.
//
// probeMachine first publishes all of them as timed out. The guard therefore knows the size of the loss when it sees
// the first verdict, and does not remove an endpoint that it would have to return a moment later.
func (l *loop) onMachineVanished(m *machine, now time.Time) {
	m.vanished, l.outageAt = true, now
	for _, w := range l.probeMachine(m, now) {
		if w.silence.overdue {
			w.vanish(now)
			l.reschedule(w)
		}
	}
}

// vanish records that the endpoint has vanished with its machine. From then on this server checks it in every interval,
// instead of taking turns with the other servers.
func (w *watcher) vanish(now time.Time) {
	w.detector.onHostVanished()
	if soon := now.Add(w.tickInterval()); soon.Before(w.nextTick) {
		w.nextTick = soon
	}
}
