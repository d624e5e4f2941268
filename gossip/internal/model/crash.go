package model

import (
	"math"
	"slices"
	"time"
)

// In a crash simulation, a rumor (a gossiped message) is either this constant, which says that the crashed member is
// dead, or the index of a member that suspects it.
const deadRumor rumor = -1

func suspectedBy(member int) rumor { return rumor(member) }

// crashSim simulates how SWIM's suspicion mechanism detects one crashed member. A member whose probe fails suspects the
// crashed member and gossips that. Each member that learns of a suspicion starts a timer, which shortens as other
// members confirm the suspicion. When a timer expires, its member gossips that the crashed member is dead.
type crashSim struct {
	*pool
	views                  []memberView
	maxConfirmations       int           // Number of confirmations by other members that reduce the timeout to its minimum.
	minTimeout, maxTimeout time.Duration // Range of the suspicion timeout.
}

// memberView is one member's view of the crashed member.
type memberView struct {
	dead       bool
	suspicions []rumor       // The suspicions that it has received, in order.
	since      time.Duration // Time of the first suspicion.
	deadline   time.Duration // When it will declare the crashed member dead.
	roundStart time.Duration // Start of its current round of probes.
}

// Crash simulates the crash of one member, until all others consider it dead.
func Crash(o Options) Times {
	c := &crashSim{
		pool:             newPool(o, o.Members-1),
		views:            make([]memberView, o.Members-1),
		maxConfirmations: o.Config.SuspicionMult - 2,
	}
	if o.Members-2 < c.maxConfirmations {
		c.maxConfirmations = 0
	}
	// These are memberlist's formulas for the range of the suspicion timeout.
	scale := max(1, math.Log10(float64(o.Members)))
	c.minTimeout = time.Duration(o.Config.SuspicionMult) * time.Duration(scale*1000) * o.Config.ProbeInterval / 1000
	c.maxTimeout = time.Duration(o.Config.SuspicionMaxTimeoutMult) * c.minTimeout
	c.pool.onRumor, c.pool.onPushPull, c.pool.onTimer = c.onRumor, c.onPushPull, c.onTimer
	for i := range c.views {
		c.scheduleFirstProbe(i)
	}
	c.run()
	return c.times()
}

// roundDuration returns how long a member takes to probe every other member once.
func (c *crashSim) roundDuration() time.Duration {
	return time.Duration(c.Members-1) * c.Config.ProbeInterval
}

// scheduleFirstProbe schedules member i's first probe of the crashed member, in its current round or the next. The
// event marks the time at which the probe fails.
func (c *crashSim) scheduleFirstProbe(i int) {
	elapsed, turn := c.randDuration(c.roundDuration()), c.randDuration(c.roundDuration())
	c.views[i].roundStart = -elapsed
	// The member has already probed the crashed one in this round, so it does so again in the next.
	if turn < elapsed {
		c.views[i].roundStart += c.roundDuration()
		turn = c.randDuration(c.roundDuration())
	}
	c.schedule(c.views[i].roundStart+turn+c.Config.ProbeInterval, i, timerEvent, suspectedBy(i))
}

// onTimer handles a timer of member i: either its suspicion has expired (msg is deadRumor), or its probe has failed.
func (c *crashSim) onTimer(i int, msg rumor) {
	view := &c.views[i]
	switch {
	case view.dead:
	// The probe has failed. Schedule the probe of the next round, and start suspecting.
	case msg != deadRumor:
		view.roundStart += c.roundDuration()
		c.schedule(view.roundStart+c.randDuration(c.roundDuration())+c.Config.ProbeInterval, i, timerEvent, msg)
		c.deliver(i, msg)
	// A timer with another time is stale, because a confirmation has since shortened the deadline.
	case view.deadline == c.now:
		c.deliver(i, deadRumor)
	}
}

// onRumor models memberlist's suspectNode and deadNode.
func (c *crashSim) onRumor(i int, msg rumor) bool {
	view := &c.views[i]
	switch {
	case view.dead:
		return false
	case msg == deadRumor:
		view.dead = true
		c.markInformed(i)
		return true
	case len(view.suspicions) == 0:
		view.since = c.now
	case len(view.suspicions) > c.maxConfirmations || slices.Contains(view.suspicions, msg):
		return false
	}
	view.suspicions = append(view.suspicions, msg)
	view.deadline = max(c.now, view.since+c.suspicionTimeout(len(view.suspicions)-1))
	c.schedule(view.deadline, i, timerEvent, deadRumor)
	return true
}

// suspicionTimeout returns how long a suspicion lasts after the given number of confirmations.
func (c *crashSim) suspicionTimeout(confirmed int) time.Duration {
	if c.maxConfirmations == 0 {
		return c.minTimeout
	}
	share := math.Log(float64(confirmed)+1) / math.Log(float64(c.maxConfirmations)+1)
	return max(c.minTimeout, c.maxTimeout-time.Duration(share*float64(c.maxTimeout-c.minTimeout)))
}

// onPushPull makes each of the two members suspect the crashed member if the other one suspects it or considers it
// dead.
func (c *crashSim) onPushPull(i, j int) {
	suspects := func(m memberView) bool { return m.dead || len(m.suspicions) > 0 }
	iSuspects, jSuspects := suspects(c.views[i]), suspects(c.views[j])
	if jSuspects {
		c.deliver(i, suspectedBy(i))
	}
	if iSuspects {
		c.deliver(j, suspectedBy(j))
	}
}
