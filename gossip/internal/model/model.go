// Package model estimates gossip's propagation time and traffic for pools that are too large to run. It is a
// discrete-event simulation of memberlist 0.7.0's SWIM protocol (gossip, probes, suspicion and push/pull) that follows
// one rumor at a time, on a network with no loss or latency. The same seed always gives the same results.
//
// The command gossip/internal/bench prints its results, and the tests of package gossip compare it with real members.
package model

import (
	"math"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// Options describes the simulated pool.
type Options struct {
	Config  *memberlist.Config // The configuration of every member.
	Members int                // Must be at least 3.
	Seed    uint64

	// RumorRate is the number of other rumors per second that the pool gossips in the meantime, each RumorSize bytes
	// long. If they do not all fit in the packets, newer rumors take priority and each is retransmitted fewer times.
	RumorRate float64
	RumorSize int
}

// Times reports how long members took to learn of an event. Times are capped at ten minutes.
type Times struct {
	Half, P99, All time.Duration // Until 50%, 99% and 100% of the members know.
	Observer       time.Duration // Until one random member knows, which stands for an EDS server.
}

// maxSimulatedTime ends a simulation in which the rumor does not reach every member.
const maxSimulatedTime = 10 * time.Minute

// Change simulates the spread of a change to one member's metadata.
func Change(o Options) Times { return simulateSpread(o, 0) }

// Join simulates the spread of a new member, which both that member and its seed gossip.
func Join(o Options) Times { return simulateSpread(o, 0, 1) }

// simulateSpread simulates one rumor (a gossiped message) that starts at the members with the given indexes. There is
// no other rumor to tell it apart from, so it always has the number 0.
func simulateSpread(o Options, origins ...int) Times {
	p := newPool(o, o.Members)
	knows := make([]bool, o.Members)
	p.onRumor = func(i int, _ rumor) bool {
		isNew := !knows[i]
		if isNew {
			knows[i] = true
			p.markInformed(i)
		}
		return isNew
	}
	p.onPushPull = func(i, j int) {
		if knows[i] != knows[j] {
			p.deliver(i, 0)
			p.deliver(j, 0)
		}
	}
	for _, i := range origins {
		p.deliver(i, 0)
	}
	p.run()
	return p.times()
}

// Median runs f the given number of times, with consecutive seeds starting at o.Seed, and returns the median of each
// time.
func Median(o Options, runs int, f func(Options) Times) Times {
	all := make([]Times, runs)
	for i := range all {
		all[i] = f(o)
		o.Seed++
	}
	median := func(field func(Times) time.Duration) time.Duration {
		figures := make([]time.Duration, runs)
		for i, t := range all {
			figures[i] = field(t)
		}
		slices.Sort(figures)
		return figures[runs/2]
	}
	return Times{
		Half:     median(func(t Times) time.Duration { return t.Half }),
		P99:      median(func(t Times) time.Duration { return t.P99 }),
		All:      median(func(t Times) time.Duration { return t.All }),
		Observer: median(func(t Times) time.Duration { return t.Observer }),
	}
}

// Retransmits returns how many times a member sends each rumor. That is memberlist's retransmit limit, or fewer if the
// rumors do not all fit in its packets.
func (o Options) Retransmits() int {
	limit := o.Config.RetransmitMult * int(math.Ceil(math.Log10(float64(o.Members+1))))
	if o.RumorRate == 0 {
		return limit
	}
	fits := o.maxPacketRate() * float64(messagesPerPacket(o.Config, o.RumorSize)) / o.RumorRate
	return max(1, min(limit, int(fits)))
}

// MaxRumorRate returns how many rumors of RumorSize bytes per second the pool can gossip without reducing
// retransmissions.
func (o Options) MaxRumorRate() float64 {
	o.RumorRate = 0
	return o.maxPacketRate() * float64(messagesPerPacket(o.Config, o.RumorSize)) / float64(o.Retransmits())
}

// maxPacketRate returns the maximum number of gossip packets that a member sends per second.
func (o Options) maxPacketRate() float64 {
	return float64(min(o.Config.GossipNodes, o.Members-1)) / o.Config.GossipInterval.Seconds()
}

// pushPullInterval returns how often a member starts a push/pull.
func (o Options) pushPullInterval() time.Duration {
	const threshold = 32 // memberlist scales the interval above this number of members.
	if o.Members <= threshold {
		return o.Config.PushPullInterval
	}
	steps := math.Ceil(math.Log2(float64(o.Members))-math.Log2(threshold)) + 1
	return time.Duration(steps) * o.Config.PushPullInterval
}
