package gossip

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	rejoinInterval = 5 * time.Second // Normal time between rounds, plus up to 50% jitter.
	// Initial interval while this process is alone or after an EDS server was lost. It doubles up to rejoinInterval.
	minRejoinInterval      = 250 * time.Millisecond
	noServerRejoinInterval = 2 * time.Second // Cap on the interval after the last EDS server was lost.
	slowLookupThreshold    = 3 * time.Second // A DNS lookup that takes longer is logged.
	maxConcurrentJoins     = 8
	rememberedPerRound     = 16 // Remembered members to try in one round.
	// Dead members to try in one round. One successful join is enough to heal a partition.
	deadPerRound = 4
)

// poolJoinSpacing is the target average time between rejoin attempts across the whole pool. A join exchanges the full
// member list, and whatever one member finds spreads to all, so members of a large pool can each try less often.
const poolJoinSpacing = 50 * time.Millisecond

// rejoiner heals partitions by periodically joining addresses at which no live member is known. memberlist does not do
// this: it never retries seeds, and gives up on a member that has been dead for half a minute.
//
// Each round of attempts draws on three sources:
//   - seeds, which are the configured addresses to join the pool through
//   - dead members, which may only be on the other side of a partition
//   - remembered members, whose addresses were saved before a restart
//
// Rounds are more frequent while this process is alone or has just lost an EDS server. Only the goroutine that calls
// run accesses the fields.
type rejoiner struct {
	seeds      []seed
	remembered []netip.AddrPort
	// The name of the fleet, for explaining why a join was rejected.
	fleetName    string
	loopbackOnly bool // See Options.isLoopbackOnly.

	members  *memberTable
	join     func(netip.AddrPort) error // Limited by memberlist's TCPTimeout.
	resolver *seedResolver
	log      *slog.Logger

	recovering bool // Set from the loss of an EDS server until the interval has grown back to normal.
	// The number of shortened intervals between rounds so far. Each is twice as long as the one before.
	roundBackoffStep int
	// The latest disruption that has been handled. A disruption is an event after which part of the pool may be
	// unknown: the loss of a member, or the very first contact with one.
	disruptedAt time.Time
	// Delays for individual seeds, independent of the interval between rounds.
	seedBackoffs seedBackoffs
	lastOutcomes map[string]string // The outcome that was logged for each seed in the previous round.
}

// joinTarget is an address that the rejoiner will try to join.
type joinTarget struct {
	addr netip.AddrPort
	seed string // The seed as configured. Empty for a remembered or dead member.
}

// run performs rounds of joins until ctx is done.
func (r *rejoiner) run(ctx context.Context) {
	defer r.resolver.wg.Wait()
	for lookUp := true; ctx.Err() == nil; {
		began := time.Now()
		r.round(ctx, lookUp)
		pause := r.advanceRoundBackoff()
		lookUp = r.wait(ctx, began.Add(pause+rand.N(pause/2)))
	}
}

// wait blocks until the next round is due or ctx is done. It reports whether that round should resolve the seeds' host
// names again.
func (r *rejoiner) wait(ctx context.Context, next time.Time) (lookUp bool) {
	for {
		select {
		case <-ctx.Done():
			return false
		case <-r.resolver.changed:
			// Do not resolve again, because a nameserver that returns a different subset each time would cause a busy
			// loop.
			return false
		case <-r.members.serverLost:
			r.recovering, r.roundBackoffStep = true, 0
			if soon := time.Now().Add(rand.N(r.advanceRoundBackoff())); soon.Before(next) {
				next = soon
			}
		case <-time.After(time.Until(next)):
			return true
		}
	}
}

// advanceRoundBackoff returns the time until the next round, and increases the backoff for the round after that.
func (r *rejoiner) advanceRoundBackoff() time.Duration {
	if r.members.countOthers() > 0 && !r.recovering {
		r.roundBackoffStep = 0
		return rejoinInterval
	}
	limit := rejoinInterval
	if r.recovering && r.members.countServers() == 0 {
		limit = noServerRejoinInterval
	}
	pause := min(minRejoinInterval<<min(r.roundBackoffStep, 10), limit)
	r.roundBackoffStep++
	r.recovering = r.recovering && pause < rejoinInterval
	return min(max(pause, r.scaledInterval()), rejoinInterval)
}

// scaledInterval returns how long each member should wait so that the pool as a whole makes one attempt per
// poolJoinSpacing.
func (r *rejoiner) scaledInterval() time.Duration {
	return time.Duration(r.members.countOthers()+1) * poolJoinSpacing
}

// round tries once to join each target.
func (r *rejoiner) round(ctx context.Context, lookUp bool) {
	r.members.sweep(time.Now())
	if lookUp {
		r.startLookups(ctx)
	}
	// This collects what happened to each seed, so that the next round can log a repeated result at DEBUG only.
	outcomes := make(map[string]string)
	targets := r.targets(outcomes)
	errs := make([]error, len(targets))
	var g errgroup.Group
	g.SetLimit(maxConcurrentJoins)
	for i, t := range targets {
		g.Go(func() error {
			if ctx.Err() == nil {
				errs[i] = r.join(t.addr)
			}
			return nil
		})
	}
	_ = g.Wait() // The errors are in errs.
	if ctx.Err() != nil {
		return
	}
	for i, t := range targets {
		r.logJoinResult(t, errs[i], outcomes)
	}
	r.updateSeedBackoffs(targets, errs)
	r.lastOutcomes = outcomes // A seed that was skipped in this round is logged afresh the next time.
}

// updateSeedBackoffs backs off from seeds that are virtual addresses, such as a load balancer or NAT address. Joining
// such a seed succeeds, but it never appears as the gossip address of a member, so it would otherwise be joined again
// in every round. The backoff is cleared if the join failed, if the seed is a member's own address, or if this process
// is still alone.
func (r *rejoiner) updateSeedBackoffs(targets []joinTarget, errs []error) {
	alive, _ := r.members.addresses()
	for i, t := range targets {
		switch {
		// Only seeds have a backoff.
		case t.seed == "":
		case errs[i] != nil || alive[t.addr] || r.members.countOthers() == 0:
			delete(r.seedBackoffs, t.addr)
		default:
			r.seedBackoffs.recordJoin(t.addr, time.Now(), r.disruptedAt, r.scaledInterval())
		}
	}
}

// targets returns the addresses to join in this round: every seed that is neither a live member nor in backoff, a
// sample of dead members and, until the first other member is found, a sample of remembered ones. It adds unusable
// seeds to the outcomes map, as seedTargets describes.
func (r *rejoiner) targets(outcomes map[string]string) []joinTarget {
	// After a disruption, a seed in backoff may lead to members that this process has lost, so try it again soon.
	if latestDisruption := r.members.lastDisruption(); latestDisruption.After(r.disruptedAt) {
		r.disruptedAt = latestDisruption
		r.seedBackoffs.expedite(latestDisruption, r.scaledInterval())
	}
	now := time.Now()
	targets := slices.DeleteFunc(r.seedTargets(outcomes), func(t joinTarget) bool {
		return !r.seedBackoffs.isDue(t.addr, now)
	})
	alive, dead := r.members.addresses()
	for _, a := range sample(dead, deadPerRound) {
		targets = append(targets, joinTarget{addr: a})
	}
	select {
	// This channel is closed once any other member has been seen.
	case <-r.members.joined:
		r.remembered = nil
	default:
		for _, a := range sample(r.remembered, rememberedPerRound) {
			targets = append(targets, joinTarget{addr: a})
		}
	}
	toJoin := targets[:0]
	for _, t := range targets {
		if !alive[t.addr] {
			alive[t.addr] = true // This prevents duplicates.
			toJoin = append(toJoin, t)
		}
	}
	return toJoin
}

// startLookups starts resolving the seeds' host names. If a result changes, the next round starts early.
func (r *rejoiner) startLookups(ctx context.Context) {
	for _, s := range r.seeds {
		if s.host != "" {
			r.resolver.start(ctx, s.host)
		}
	}
}

// seedTargets returns the addresses of all seeds, as far as they have been resolved. If a seed cannot be used, it logs
// the reason and stores it in the outcomes map, so that the next round can recognize a repeat.
func (r *rejoiner) seedTargets(outcomes map[string]string) []joinTarget {
	var targets []joinTarget
	for _, s := range r.seeds {
		if s.host == "" {
			targets = append(targets, joinTarget{addr: s.addr, seed: s.text})
			continue
		}
		lookup := r.resolver.result(s.host)
		switch {
		case lookup.err != nil:
			r.logSeedOutcome(s.text, slog.LevelWarn,
				"its name cannot be resolved: "+rootCause(lookup.err.Error()), outcomes)
		case !lookup.completed && time.Since(lookup.startedAt) > slowLookupThreshold:
			r.logSeedOutcome(s.text, slog.LevelWarn, "no nameserver has answered yet", outcomes)
		}
		for _, addr := range lookup.addrs {
			t := joinTarget{addr: netip.AddrPortFrom(addr.Unmap(), s.addr.Port()), seed: s.text}
			if r.loopbackOnly && isRemoteAddr(t.addr) {
				r.logSeedOutcome(t.String(), slog.LevelWarn,
					"it is on another machine, which cannot reach this member's loopback address: "+
						"start this process with an address that the seed can reach", outcomes)
				continue
			}
			targets = append(targets, t)
		}
	}
	return targets
}

// sample picks at most n of addrs at random.
func sample(addrs []netip.AddrPort, n int) []netip.AddrPort {
	picked := make([]netip.AddrPort, 0, n)
	for _, i := range rand.Perm(len(addrs))[:min(n, len(addrs))] {
		picked = append(picked, addrs[i])
	}
	return picked
}
