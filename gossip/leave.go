package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

const (
	// propagationDelay is how long a change takes to reach all members of a pool of 100. In 300 simulations the median
	// was 0.35 s and the maximum 0.57 s. A member waits this long between announcing that it is draining and leaving,
	// because the leave message could otherwise overtake the announcement, and its receivers would consider the sender
	// dead.
	propagationDelay = 600 * time.Millisecond

	// pendingJoinTimeout is how long Leave waits for a join that is in progress.
	pendingJoinTimeout = time.Second

	// leaveTimeout limits the time spent sending the leave message.
	leaveTimeout = 5 * time.Second

	// leavePollInterval is how often a leaving member checks whether any other members remain.
	leavePollInterval = 50 * time.Millisecond

	// leaveLinger is how long a leaving member keeps running to retransmit the leave message.
	leaveLinger = time.Second

	// handoffPeers is how many members, in addition to the EDS servers, are asked to finish a leave. handoffQuorum of
	// them must agree, unless the rest are leaving too.
	handoffPeers, handoffQuorum = 6, 3

	// initialHandoffTimeout is the timeout of the first handoff request to a member. It doubles with each retry.
	initialHandoffTimeout = 50 * time.Millisecond
)

// Leave tells the other members that this process is leaving, and shuts the pool down permanently.
//
// An upstream leaves within milliseconds if every EDS server and three other members agree to spread the news on its
// behalf. Otherwise this process gossips it, which takes 1 second if it has already announced that it is draining, and
// up to 3 seconds if not. Leave also waits up to 1 second for a final crash report that is still being sent. When ctx
// is done, Leave skips the remaining waits.
//
// If the leave message may not have reached any member, Leave logs a warning but does not return an error. The other
// members then detect the exit as they would a crash.
func (p *Pool) Leave(ctx context.Context) error {
	p.closeMu.Lock()
	defer p.closeMu.Unlock()
	if p.closed {
		return nil
	}
	reportDeadline := time.Now().Add(crashReportTimeout)
	p.stopRejoin()
	select {
	case <-p.rejoinDone: // A member that we are joining may know us before we know it.
	case <-time.After(pendingJoinTimeout):
	case <-ctx.Done():
	}
	var errs []error
	if m := p.Self(); m.Endpoint.Health != fleet.Draining && ctx.Err() == nil {
		m.Endpoint.Health = fleet.Draining // Otherwise the other members would see the leave as a crash.
		_, err := p.Announce(m)
		errs = append(errs, err)
	}
	if err := p.propagateLeave(ctx); err != nil {
		errs = append(errs, fmt.Errorf("leave the pool: %w", err))
	}
	p.awaitCrashReport(ctx, reportDeadline)
	p.shutdown()
	return errors.Join(errs...)
}

// propagateLeave returns once the pool knows that this process has left, or once other members have agreed to spread
// the news, which is called a handoff.
//
// It tries both ways at once. The handoff runs in the background, while this goroutine takes the slow path: it waits
// for the draining announcement to propagate, gossips the leave message, and lingers to retransmit it. A successful
// handoff cancels untilHandoff, which cuts the slow path short.
func (p *Pool) propagateLeave(ctx context.Context) error {
	untilHandoff, markHandedOff := context.WithCancel(ctx)
	defer markHandedOff()
	p.inBackground(func() {
		if p.handOffLeave(untilHandoff) {
			markHandedOff()
		}
	})
	p.announceMu.Lock()
	propagatedAt := p.announcedAt.Add(propagationDelay)
	p.announceMu.Unlock()
	p.sleepWhileLeaving(untilHandoff, time.Until(propagatedAt))
	// Only a successful handoff cancels untilHandoff without ctx.
	if untilHandoff.Err() != nil && ctx.Err() == nil {
		return nil
	}
	p.broadcastDraining(ctx)
	leaveSentAt := time.Now()
	err := p.sendLeave(ctx, untilHandoff)
	p.sleepWhileLeaving(untilHandoff, time.Until(leaveSentAt.Add(leaveLinger)))
	return err
}

// broadcastDraining sends this process's final metadata to every member over UDP. Gossip alone misses a member about
// once in a few thousand leaves, and that member would then consider this process dead.
func (p *Pool) broadcastDraining(ctx context.Context) {
	update := message.Message{
		Kind:   message.DirectUpdate,
		Member: p.id,
		Sender: p.id,
		Body:   p.delegate.NodeMeta(0),
	}
	for _, m := range p.members.list() {
		isReachablePeer := m.ID != p.id && m.Liveness == fleet.Alive && m.Quarantine == ""
		if isReachablePeer && ctx.Err() == nil {
			p.sendPacket(m, update)
		}
	}
}

// handOffLeave asks the EDS servers and a few other members to finish this upstream's leave, and reports whether enough
// of them agreed. Only upstreams hand off: when an EDS server leaves, the other members
// must know that before they see its links close.
func (p *Pool) handOffLeave(ctx context.Context) bool {
	servers, others := p.handoffCandidates()
	if len(servers) == 0 || p.Self().Role != fleet.RoleUpstream {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	serverAnswers, peerAnswers := make(chan struct{}, len(servers)), make(chan bool, len(others))
	for _, m := range servers {
		asking.Go(func() {
			// Any answer will do, because even a server that declines has applied the final metadata by then.
			if _, err := p.requestHandoff(ctx, m); err == nil {
				serverAnswers <- struct{}{}
			}
		})
	}
	for _, m := range others {
		asking.Go(func() {
			// A refused connection means that the member has exited.
			if agrees, err := p.requestHandoff(ctx, m); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
				peerAnswers <- agrees
			}
		})
	}
	for range servers {
		select {
		case <-serverAnswers:
		case <-ctx.Done():
			return false
		}
	}
	// Collect answers until enough members have agreed or all have answered. The slice only serves as a countdown.
	for agreed := 0; agreed < handoffQuorum && len(others) > 0; others = others[1:] {
		select {
		case agrees := <-peerAnswers:
			if agrees {
				agreed++
			}
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// requestHandoff asks m to finish this process's leave, retrying until m answers. It reports whether m agreed. A member
// declines if it is leaving too.
func (p *Pool) requestHandoff(ctx context.Context, m *fleet.Member) (agrees bool, err error) {
	for timeout := initialHandoffTimeout; ; timeout *= 2 {
		attemptCtx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		answer, err := p.ask(attemptCtx, m, message.Leave, p.delegate.NodeMeta(0))
		switch {
		case err == nil && len(answer) > 0:
			return answer[0] == leaveAgreed, nil
		case ctx.Err() != nil || errors.Is(err, syscall.ECONNREFUSED):
			return false, err
		}
		<-attemptCtx.Done() // Wait out the timeout even after an early error, to pace the retries.
	}
}

// handoffCandidates returns the EDS servers and up to handoffPeers other members that are not draining. It prefers
// members on other machines.
func (p *Pool) handoffCandidates() (servers, others []*fleet.Member) {
	self := p.Self()
	sameMachine := func(m *fleet.Member) int {
		if m.Gossip.Addr() == self.Gossip.Addr() {
			return 1
		}
		return 0
	}
	for _, m := range p.members.list() {
		isReachablePeer := m.ID != self.ID && m.Liveness == fleet.Alive && m.Quarantine == ""
		if !isReachablePeer || m.Endpoint.Health == fleet.Draining {
			continue
		}
		switch {
		case m.Role == fleet.RoleEDS:
			servers = append(servers, m)
		default:
			others = append(others, m)
		}
	}
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	slices.SortStableFunc(others, func(a, b *fleet.Member) int { return sameMachine(a) - sameMachine(b) })
	return servers, others[:min(len(others), handoffPeers)]
}

// sendLeave gossips memberlist's leave message and returns once it has been sent. It returns early if no other member
// remains, or if untilHandoff is done because other members have taken over the leave. memberlist itself would wait for
// the whole leaveTimeout when it has nobody to send to, as it does when its queue loses the message
// (hashicorp/memberlist#263).
//
// A deadlocked memberlist is not asked to leave. The abandoned goroutine might resume after shutdown, and memberlist
// panics if Leave is called then.
func (p *Pool) sendLeave(ctx, untilHandoff context.Context) error {
	select {
	case <-p.wedged:
		return ErrWedged
	default:
	}
	sent := make(chan error, 1)
	go func() { sent <- p.memberlist.Leave(timeoutFromContext(ctx, leaveTimeout)) }() // This returns after leaveTimeout at the latest.
	poll := time.NewTicker(leavePollInterval)
	defer poll.Stop()
	for {
		select {
		case err := <-sent:
			if err != nil {
				p.log.Warn("could not confirm that any member received the leave message", "reason", err)
			}
			return nil
		case <-p.wedged:
			return ErrWedged
		case <-poll.C:
			handedOff := untilHandoff.Err() != nil && ctx.Err() == nil
			// Once this member is marked as gone, memberlist's Leave is past its shutdown check and cannot panic.
			if p.Self().Liveness != fleet.Alive && (handedOff || p.members.countOthers() == 0) {
				return nil
			}
		}
	}
}

// sleepWhileLeaving waits for d. It returns early if there is no other member, ctx is done, or the pool is closed or
// deadlocked.
func (p *Pool) sleepWhileLeaving(ctx context.Context, d time.Duration) {
	if d <= 0 || p.members.countOthers() == 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-p.ctx.Done():
	case <-p.wedged:
	}
}

// timeoutFromContext returns the time remaining until ctx's deadline, capped at limit. The result is never zero, which
// memberlist would treat as no timeout.
func timeoutFromContext(ctx context.Context, limit time.Duration) time.Duration {
	if ctx.Err() != nil {
		return time.Millisecond
	}
	if d, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(d))
	}
	return max(limit, time.Millisecond)
}
