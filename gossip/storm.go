package gossip

import (
	"log/slog"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	// stormDuration is longer than the burst of refutations after a pause or a healed partition.
	stormDuration = 30 * time.Second
	// maxStormGap is the longest time between two refutations of one series. A starved member reads suspicions late and
	// ignores those that it has already refuted, so even in a storm its refutations are often 15 s or more apart.
	maxStormGap = 30 * time.Second
	// minStormMembers is the size below which a pool's gossip is too cheap to sustain a storm.
	minStormMembers = 30
	// stormMemory is how long a member must go without a refutation before it can warn again.
	stormMemory = 10 * time.Minute
)

// stormDetector warns of a gossip storm. On a machine that is short of CPU time, a late answer to a probe causes a
// suspicion and a refutation. Every member retransmits both, which makes more answers late, so the storm can outlast
// its cause. A member notices it by having to refute one suspicion after another. Members that really fail or leave
// cause no refutations.
type stormDetector struct {
	log          *slog.Logger
	profile      Profile
	countMembers func(deadAfter time.Time) int // See memberTable.countRecentlyAlive.

	mu          sync.Mutex
	first, last time.Time // The first and the latest refutation of the current series.
	hasWarned   bool
}

// onRefuted records a refutation. It runs under memberlist's lock, so it must not call memberlist.
func (d *stormDetector) onRefuted() {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	gap := now.Sub(d.last)
	d.last = now
	if gap > maxStormGap {
		d.first = now
	}
	if gap > stormMemory {
		d.hasWarned = false
	}
	if d.hasWarned || now.Sub(d.first) < stormDuration {
		return
	}
	if members := d.countMembers(d.first.Add(-maxStormGap)); members >= minStormMembers {
		d.hasWarned = true
		d.log.Warn("other members keep suspecting this one; a machine may be short of CPU time, or the network may be losing packets",
			"members", members, "remedy", d.remedy())
	}
}

// countRecentlyAlive returns the number of members that are alive or were declared dead after the given time. In a
// storm, a member takes many of the others for dead.
func (ms *memberTable) countRecentlyAlive(deadAfter time.Time) (n int) {
	for _, m := range ms.list() {
		hasJustDied := m.Liveness == fleet.Dead && m.Since.After(deadAfter)
		if m.Liveness == fleet.Alive || hasJustDied {
			n++
		}
	}
	return n
}

func (d *stormDetector) remedy() string {
	const runFewer = "if this machine is short of CPU time, run fewer upstreams on it"
	if d.profile == WAN {
		return runFewer
	}
	return runFewer + ", or give the whole fleet --profile wan"
}
