package gossip

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	maxTickDelay   = 100 * time.Millisecond // A timer that fires later than this shows a lack of CPU time.
	evidenceMemory = 5 * time.Second        // How long a late timer or a false death can explain a late probe.

	// backoffDuration outlasts the queue of gossip from a mass start, which would otherwise restart the storm.
	backoffDuration    = 45 * time.Second
	backoffProbePause  = 2 * time.Second
	backoffTCPTimeout  = 10 * time.Second
	backoffGossipNodes = 1
)

// overloadBackoff ends a gossip storm (see stormDetector). While a member backs off, it:
//   - waits longer for a late probe's second attempt, which is a ping over TCP, so that it still suspects a member whose port
//     refuses connections, but not one that is only slow
//   - pauses after each late probe
//   - gossips to fewer members
//
// A member of a large pool starts to back off when one of its probes is late:
//
//	Recent evidence                       The probed member        Backs off
//	this process's own timer was late     any                      yes
//	a member that was dead has returned   accepts the connection   yes, because a neighbour is overloaded
//	a member that was dead has returned   does not accept it       no, because members also return after a partition
//	none                                  any                      no, as after a crash, a hang or packet loss
//
// memberlist's timers cannot change while it runs, so the backoff acts through the functions that memberlist calls.
type overloadBackoff struct {
	ctx     context.Context // Done once the pool shuts down.
	log     *slog.Logger
	members *memberTable

	conf        *memberlist.Config
	gossipNodes int // The profile's value of conf.GossipNodes.

	tick, lateTick, started lastTime

	ping atomic.Pointer[latePing] // Nil once memberlist has dialled the member.
}

// latePing is the ping over TCP that follows a late probe.
type latePing struct {
	addr      string // The member's gossip address.
	wasPaused bool   // The pause has used up memberlist's own timeout, even if the backoff has ended since.
}

// lastTime is the time of the latest event of some kind. It is safe for concurrent use.
type lastTime struct{ at atomic.Pointer[time.Time] }

func (t *lastTime) setNow() { t.at.Store(new(time.Now())) }

func (t *lastTime) isWithin(d time.Duration) bool {
	at := t.at.Load()
	return at != nil && time.Since(*at) <= d
}

// install adds the backoff to conf, which must be complete otherwise.
func (b *overloadBackoff) install(conf *memberlist.Config) {
	b.conf, b.gossipNodes = conf, conf.GossipNodes
	b.tick.setNow()
	conf.Alive = b
	conf.Transport = backoffTransport{Transport: conf.Transport, backoff: b}
	conf.DisableTcpPingsForNode = func(name string) bool {
		b.onLateProbe(name)
		return false
	}
}

// onTick records that a timer, which fires once per watchdogInterval, was due at the given time.
func (b *overloadBackoff) onTick(due time.Time) {
	if time.Since(due) > maxTickDelay {
		b.lateTick.setNow()
	}
	b.tick.setNow()
}

// isStarved reports whether the next tick is overdue, or a recent one was late.
func (b *overloadBackoff) isStarved() bool {
	return !b.tick.isWithin(watchdogInterval+maxTickDelay) || b.lateTick.isWithin(evidenceMemory)
}

func (b *overloadBackoff) isActive() bool { return b.started.isWithin(backoffDuration) }

// start starts or extends the backoff, unless the pool is too small to sustain a storm.
func (b *overloadBackoff) start() {
	if b.members.countRecentlyAlive(time.Now().Add(-maxStormGap)) < minStormMembers {
		return
	}
	if !b.isActive() {
		b.log.Info("slowing down gossip, because this machine or another is short of CPU time")
	}
	b.started.setNow()
}

// onLateProbe runs on memberlist's probing goroutine just before the ping over TCP, so blocking delays the next probe.
func (b *overloadBackoff) onLateProbe(name string) {
	if b.isStarved() {
		b.start()
	}
	ping := &latePing{addr: b.members.gossipAddr(name).String(), wasPaused: b.isActive()}
	if ping.wasPaused {
		_ = backoff.Sleep(b.ctx, backoffProbePause)
	}
	b.ping.Store(ping)
}

// NotifyAlive implements memberlist.AliveDelegate. It may change GossipNodes, because memberlist 0.7.0 holds its write lock
// during this call, and reads that field under its read lock.
func (b *overloadBackoff) NotifyAlive(n *memberlist.Node) error {
	nodes := b.gossipNodes
	if b.isActive() {
		nodes = backoffGossipNodes
	}
	if b.conf.GossipNodes != nodes { // memberlist also reads it without the lock, but only while it starts.
		b.conf.GossipNodes = nodes
	}
	return b.members.NotifyAlive(n)
}

// takePing returns the ping for which memberlist connects to addr, or nil if the connection has another purpose.
func (b *overloadBackoff) takePing(addr string) *latePing {
	if ping := b.ping.Load(); ping != nil && ping.addr == addr && b.ping.CompareAndSwap(ping, nil) {
		return ping
	}
	return nil
}

// backoffTransport replaces memberlist's timeouts for outgoing connections during a backoff.
type backoffTransport struct {
	memberlist.Transport
	backoff *overloadBackoff
}

// DialTimeout implements memberlist.Transport.
func (t backoffTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	b := t.backoff
	ping := b.takePing(addr)
	isPatient := b.isActive() || (ping != nil && ping.wasPaused)
	if isPatient {
		timeout = backoffTCPTimeout
	}
	conn, err := t.Transport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	if ping != nil && b.members.revived.isWithin(evidenceMemory) {
		b.start()
	}
	if isPatient || b.isActive() {
		return patientConn{conn}, nil
	}
	return conn, nil
}

// patientConn replaces the deadline that memberlist sets.
type patientConn struct{ net.Conn }

// SetDeadline implements net.Conn.
func (c patientConn) SetDeadline(time.Time) error {
	return c.Conn.SetDeadline(time.Now().Add(backoffTCPTimeout))
}
