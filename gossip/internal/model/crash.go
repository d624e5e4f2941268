package model

import (
	"math"
	"slices"
	"time"
)

// A rumor about a crashed member is either dead or the index of a member that suspects it.
const dead word = -1

func suspectedBy(member int) word { return word(member) }

// crashSim simulates how SWIM's suspicion mechanism detects one crashed member.
type crash struct {
	*pool
	minds      []mind
	confirm    int           // Number of confirmations by other members that reduce the timeout to its minimum.
	least, max time.Duration // Range of the suspicion timeout.
}

// memberView is one member's view of the crashed member.
type mind struct {
	dead   bool
	by     []word        // The suspicions that it has received, in order.
	since  time.Duration // Time of the first suspicion.
	until  time.Duration // When it will declare the crashed member dead.
	rounds time.Duration // Start of its current round of probes.
}

// Crash simulates the crash of one member, until all others consider it dead.
func Crash(o Options) Times {
	c := &crash{pool: newPool(o, o.Members-1), minds: make([]mind, o.Members-1), confirm: o.Config.SuspicionMult - 2}
	if o.Members-2 < c.confirm {
		c.confirm = 0
	}
	scale := max(1, math.Log10(float64(o.Members)))
	c.least = time.Duration(o.Config.SuspicionMult) * time.Duration(scale*1000) * o.Config.ProbeInterval / 1000
	c.max = time.Duration(o.Config.SuspicionMaxTimeoutMult) * c.least
	c.pool.hear, c.pool.exchange, c.pool.due = c.hear, c.exchange, c.due
	for i := range c.minds {
		c.firstProbe(i)
	}
	c.run()
	return c.times()
}

// roundDuration returns how long a member takes to probe every other member once.
func (c *crash) round() time.Duration { return time.Duration(c.Members-1) * c.Config.ProbeInterval }

// scheduleFirstProbe schedules member i's first probe of the crashed member, in its current round or the next. The
// event marks the time at which the probe fails.
func (c *crash) firstProbe(i int) {
	gone, turn := c.upTo(c.round()), c.upTo(c.round())
	c.minds[i].rounds = -gone
	if turn < gone {
		c.minds[i].rounds += c.round()
		turn = c.upTo(c.round())
	}
	c.at(c.minds[i].rounds+turn+c.Config.ProbeInterval, i, other, suspectedBy(i))
}

// onTimer handles a failed probe or, if the rumor is dead, an expired suspicion.
func (c *crash) due(i int, w word) {
	m := &c.minds[i]
	switch {
	case m.dead:
	case w != dead:
		m.rounds += c.round()
		c.at(m.rounds+c.upTo(c.round())+c.Config.ProbeInterval, i, other, w)
		c.tell(i, w)
	case m.until == c.now:
		c.tell(i, dead)
	}
}

// onRumor models memberlist's suspectNode and deadNode.
func (c *crash) hear(i int, w word) bool {
	m := &c.minds[i]
	switch {
	case m.dead:
		return false
	case w == dead:
		m.dead = true
		c.know(i)
		return true
	case len(m.by) == 0:
		m.since = c.now
	case len(m.by) > c.confirm || slices.Contains(m.by, w):
		return false
	}
	m.by = append(m.by, w)
	m.until = max(c.now, m.since+c.patience(len(m.by)-1))
	c.at(m.until, i, other, dead)
	return true
}

// suspicionTimeout returns how long a suspicion lasts after the given number of confirmations.
func (c *crash) patience(confirmed int) time.Duration {
	if c.confirm == 0 {
		return c.least
	}
	share := math.Log(float64(confirmed)+1) / math.Log(float64(c.confirm)+1)
	return max(c.least, c.max-time.Duration(share*float64(c.max-c.least)))
}

// onPushPull makes each of the two members suspect the crashed member if the other one suspects it or considers it
// dead.
func (c *crash) exchange(i, j int) {
	bad := func(m mind) bool { return m.dead || len(m.by) > 0 }
	mine, theirs := bad(c.minds[i]), bad(c.minds[j])
	if theirs {
		c.tell(i, suspectedBy(i))
	}
	if mine {
		c.tell(j, suspectedBy(j))
	}
}
