package model

import (
	"container/heap"
	"math/rand/v2"
	"slices"
	"time"
)

// rumor identifies a gossiped message. A change has only one rumor. For crashes, see crash.go.
type rumor int32

// pool is the state of a discrete-event simulation. Members spread a rumor in two ways: by gossiping it to a few random
// members on each tick, and by push/pull, a periodic exchange of the full state with one member. The observer is a
// random member that stands for an EDS server.
//
// All rumors are about the same member, so each member gossips at most one at a time: as in memberlist, a newer rumor
// replaces the older one.
type pool struct {
	Options
	rand        *rand.Rand
	numAlive    int // Members 0 to numAlive-1 are running. Messages to the others are lost.
	retransmits int
	now         time.Duration
	queue       eventHeap
	broadcasts  []broadcast
	informedAt  []time.Duration // When each member learned of the event, in chronological order.
	observedAt  time.Duration   // When the observer learned of it.
	observer    int             // Index of the observer.

	onRumor    func(member int, w rumor) bool // Reports whether the rumor is new and should be passed on.
	onPushPull func(i, j int)
	onTimer    func(member int, w rumor)
}

// broadcast is the rumor that one member is currently gossiping.
type broadcast struct {
	rumor     rumor
	remaining int           // Remaining transmissions.
	phase     time.Duration // Offset of the member's gossip timer.
	scheduled bool          // A gossip event is already queued.
}

type eventKind int8

const (
	gossipEvent eventKind = iota
	pushPullEvent
	timerEvent
)

type event struct {
	at     time.Duration
	member int32
	rumor  rumor
	kind   eventKind
}

type eventHeap []event

func (e eventHeap) Len() int           { return len(e) }
func (e eventHeap) Less(i, j int) bool { return e[i].at < e[j].at }
func (e eventHeap) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *eventHeap) Push(x any)        { *e = append(*e, x.(event)) }
func (e *eventHeap) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

// newPool returns a simulation in which only the first numAlive members are running.
func newPool(o Options, numAlive int) *pool {
	p := &pool{
		Options:     o,
		rand:        rand.New(rand.NewPCG(o.Seed, uint64(o.Members))),
		numAlive:    numAlive,
		retransmits: o.Retransmits(),
		broadcasts:  make([]broadcast, numAlive),
	}
	p.observer = p.rand.IntN(numAlive)
	for i := range p.broadcasts {
		p.broadcasts[i].phase = p.randDuration(o.Config.GossipInterval)
		p.schedule(p.randDuration(o.pushPullInterval()), i, pushPullEvent, 0)
	}
	return p
}

func (p *pool) randDuration(d time.Duration) time.Duration {
	return time.Duration(p.rand.Int64N(int64(d)))
}

func (p *pool) schedule(t time.Duration, member int, k eventKind, msg rumor) {
	heap.Push(&p.queue, event{
		at:     t,
		member: int32(member),
		kind:   k,
		rumor:  msg,
	})
}

// run processes events until every member knows, or maxSimulatedTime has passed.
func (p *pool) run() {
	for len(p.informedAt) < p.numAlive && p.now < maxSimulatedTime {
		e := heap.Pop(&p.queue).(event)
		p.now = e.at
		switch i := int(e.member); e.kind {
		case gossipEvent:
			p.gossipTick(i)
		case pushPullEvent:
			p.schedule(p.now+p.pushPullInterval(), i, pushPullEvent, 0)
			// Pick a random running member other than i.
			if j := p.rand.IntN(p.numAlive - 1); j < i {
				p.onPushPull(i, j)
			} else {
				p.onPushPull(i, j+1)
			}
		case timerEvent:
			p.onTimer(i, e.rumor)
		}
	}
}

// deliver gives member i a rumor. If it is new, the member gossips it from its next tick on.
func (p *pool) deliver(i int, msg rumor) {
	if !p.onRumor(i, msg) {
		return
	}
	b := &p.broadcasts[i]
	b.rumor, b.remaining = msg, p.retransmits
	if !b.scheduled {
		b.scheduled = true
		interval := p.Config.GossipInterval
		// Round up to the member's next gossip tick.
		p.schedule(b.phase+(p.now-b.phase+interval)/interval*interval, i, gossipEvent, 0)
	}
}

// gossipTick sends member i's current rumor to a few random members.
func (p *pool) gossipTick(i int) {
	b := &p.broadcasts[i]
	for _, j := range p.pickTargets(i) {
		if b.remaining == 0 {
			break
		}
		b.remaining--
		if j < p.numAlive {
			p.deliver(j, b.rumor)
		}
	}
	if b.scheduled = b.remaining > 0; b.scheduled {
		p.schedule(p.now+p.Config.GossipInterval, i, gossipEvent, 0)
	}
}

// pickTargets chooses the random members that member i gossips to.
func (p *pool) pickTargets(i int) []int {
	picked := make([]int, 0, 8)
	for want := min(p.Config.GossipNodes, p.Members-1); len(picked) < want; {
		if j := p.rand.IntN(p.Members); j != i && !slices.Contains(picked, j) {
			picked = append(picked, j)
		}
	}
	return picked
}

// markInformed records that member i has learned of the event.
func (p *pool) markInformed(i int) {
	p.informedAt = append(p.informedAt, p.now)
	if i == p.observer {
		p.observedAt = p.now
	}
}

func (p *pool) times() Times {
	for len(p.informedAt) < p.numAlive {
		p.informedAt = append(p.informedAt, maxSimulatedTime)
		if p.observedAt == 0 {
			p.observedAt = maxSimulatedTime
		}
	}
	// This is the nearest-rank method, which rounds the rank up.
	percentile := func(percent int) time.Duration { return p.informedAt[(p.numAlive*percent+99)/100-1] }
	return Times{
		Half:     percentile(50),
		P99:      percentile(99),
		All:      percentile(100),
		Observer: p.observedAt,
	}
}
