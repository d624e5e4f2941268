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
	// spread is how long a change takes to reach all of 100 members: 0.35 s in the median, and
	// 0.57 s at most in 300 simulations. The message of leaving overtakes an earlier one, so it
	// waits: a member that receives it first takes the sender for dead.
	spread = 600 * time.Millisecond

	// joinWait is how long leaving waits for a join that is under way.
	joinWait = time.Second

	// leaveWait bounds sending the message of leaving.
	leaveWait = 5 * time.Second

	// leaveLook is the interval at which a leaving member checks whether others remain.
	leaveLook = 50 * time.Millisecond

	// linger is how long a leaving member stays to pass that message on.
	linger = time.Second

	// heirs are how many members, beside the EDS servers, are asked to finish a leave, and
	// enoughHeirs how many of them must agree, unless the others leave too.
	heirs, enoughHeirs = 6, 3

	// answerWait is how long the first attempt to ask one of them waits. It doubles.
	answerWait = 50 * time.Millisecond
)

// Leave tells the pool that this process leaves, and shuts down. An upstream does so within
// milliseconds, if each EDS server and three other members agree to spread the message. Otherwise
// this process spreads it: that takes 1 s if draining was announced before, else up to 3 s. It is
// final. Once ctx is done it hurries.
// That the message may not have reached any member is logged and is no error: the
// others then notice the end of this process as they do a crash.
func (p *Pool) Leave(ctx context.Context) error {
	p.ending.Lock()
	defer p.ending.Unlock()
	if p.ended {
		return nil
	}
	p.stop()
	select {
	case <-p.rested: // whom it is just joining may know us before we know them
	case <-time.After(joinWait):
	case <-ctx.Done():
	}
	var errs []error
	if m := p.Self(); m.Endpoint.Health != fleet.Draining && ctx.Err() == nil {
		m.Endpoint.Health = fleet.Draining // else the others take it for a crash
		_, err := p.Announce(m)
		errs = append(errs, err)
	}
	if err := p.spreadLeave(ctx); err != nil {
		errs = append(errs, fmt.Errorf("leave the pool: %w", err))
	}
	p.shutdown()
	return errors.Join(errs...)
}

// spreadLeave returns once the pool knows that this process has left, or once others spread it.
func (p *Pool) spreadLeave(ctx context.Context) error {
	stay, handedOver := context.WithCancel(ctx)
	defer handedOver()
	p.inBackground(func() {
		if p.handOver(stay) {
			handedOver()
		}
	})
	p.announcing.Lock()
	settled := p.announced.Add(spread)
	p.announcing.Unlock()
	p.pause(stay, time.Until(settled))
	if stay.Err() != nil && ctx.Err() == nil {
		return nil
	}
	p.tellAllOfDrain(ctx)
	left := time.Now()
	err := p.leave(ctx, stay)
	p.pause(stay, time.Until(left.Add(linger)))
	return err
}

// tellAllOfDrain sends each member a packet with this process's last metadata. Gossip alone misses a member about once in
// some thousand leaves, and that one would take the process for dead.
func (p *Pool) tellAllOfDrain(ctx context.Context) {
	word := message.Message{Kind: message.Word, Member: p.id, Sender: p.id, Body: p.delegate.NodeMeta(0)}
	for _, m := range p.members.list() {
		if m.ID != p.id && m.Liveness == fleet.Alive && m.Quarantine == "" && ctx.Err() == nil {
			p.sendPacket(m, word)
		}
	}
}

// handOver asks the EDS servers and some others to finish this upstream's leave, and reports
// whether enough of them do. A member of an older version does not answer. An EDS server is no
// upstream: the others must know that it has left before they see its streams end.
func (p *Pool) handOver(ctx context.Context) bool {
	servers, others := p.staying()
	if len(servers) == 0 || p.Self().Role != fleet.RoleUpstream {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	finished, answered := make(chan struct{}, len(servers)), make(chan bool, len(others))
	for _, m := range servers {
		asking.Go(func() {
			if _, err := p.askToFinish(ctx, m); err == nil {
				finished <- struct{}{}
			}
		})
	}
	for _, m := range others {
		asking.Go(func() {
			if agrees, err := p.askToFinish(ctx, m); err == nil || errors.Is(err, syscall.ECONNREFUSED) { // it has ended
				answered <- agrees
			}
		})
	}
	for range servers {
		select {
		case <-finished:
		case <-ctx.Done():
			return false
		}
	}
	for agreed := 0; agreed < enoughHeirs && len(others) > 0; others = others[1:] {
		select {
		case agrees := <-answered:
			if agrees {
				agreed++
			}
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// askToFinish asks m, again and again until it answers, to finish this process's leave. It
// reports whether m does so; else it leaves too.
func (p *Pool) askToFinish(ctx context.Context, m *fleet.Member) (agrees bool, err error) {
	for wait := answerWait; ; wait *= 2 {
		try, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		answer, err := p.ask(try, m, message.Leave, p.delegate.NodeMeta(0))
		switch {
		case err == nil && len(answer) > 0:
			return answer[0] == leaveAgreed, nil
		case ctx.Err() != nil || errors.Is(err, syscall.ECONNREFUSED):
			return false, err
		}
		<-try.Done() // an error may come sooner
	}
}

// staying returns the EDS servers and some other members that do not drain, on other hosts if
// there are any.
func (p *Pool) staying() (servers, others []*fleet.Member) {
	self := p.Self()
	near := func(m *fleet.Member) int {
		if m.Gossip.Addr() == self.Gossip.Addr() {
			return 1
		}
		return 0
	}
	for _, m := range p.members.list() {
		switch {
		case m.ID == self.ID || m.Liveness != fleet.Alive || m.Quarantine != "" || m.Endpoint.Health == fleet.Draining:
		case m.Role == fleet.RoleEDS:
			servers = append(servers, m)
		default:
			others = append(others, m)
		}
	}
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	slices.SortStableFunc(others, func(a, b *fleet.Member) int { return near(a) - near(b) })
	return servers, others[:min(len(others), heirs)]
}

// leave announces that this process leaves, and returns once that was sent, or no other
// member is left to send it to: memberlist would wait until leaveWait is over. It also does
// when its queue loses the message, as it may (hashicorp/memberlist#263). It does not wait either
// once stay is done. memberlist panics when it is asked to leave after its shutdown, and in a
// wedged one a goroutine that was left to itself might come to that.
func (p *Pool) leave(ctx, stay context.Context) error {
	select {
	case <-p.wedged:
		return ErrWedged
	default:
	}
	sent := make(chan error, 1)
	go func() { sent <- p.list.Leave(within(ctx, leaveWait)) }() // ends after leaveWait at the latest
	look := time.NewTicker(leaveLook)
	defer look.Stop()
	for {
		select {
		case err := <-sent:
			if err != nil {
				p.log.Warn("could not confirm that another member knows of this one's leaving", "reason", err)
			}
			return nil
		case <-p.wedged:
			return ErrWedged
		case <-look.C:
			handedOver := stay.Err() != nil && ctx.Err() == nil
			if p.Self().Liveness != fleet.Alive && (handedOver || p.members.others() == 0) { // Leave is past its check for a shutdown
				return nil
			}
		}
	}
}

// pause waits for d, unless there is no other member or the stop is hurried.
func (p *Pool) pause(ctx context.Context, d time.Duration) {
	if d <= 0 || p.members.others() == 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-p.ctx.Done():
	case <-p.wedged:
	}
}

// within is the time that ctx leaves, at most limit, and never zero, which
// memberlist takes for no limit at all.
func within(ctx context.Context, limit time.Duration) time.Duration {
	if ctx.Err() != nil {
		return time.Millisecond
	}
	if d, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(d))
	}
	return max(limit, time.Millisecond)
}
