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
	rejoinEvery = 5 * time.Second // Normal time between rounds, plus up to 50% jitter.
	// Initial interval while this process is alone or after an EDS server was lost. It doubles up to rejoinInterval.
	rejoinSoon    = 250 * time.Millisecond
	rejoinLost    = 2 * time.Second // Cap on the interval after the last EDS server was lost.
	lookupSlow    = 3 * time.Second // A DNS lookup that takes longer is logged.
	joinAtOnce    = 8
	rememberedTry = 16 // Remembered members to try in one round.
	// Dead members to try in one round. One successful join is enough to heal a partition.
	deadTry = 4
)

// poolJoinSpacing is the target average time between rejoin attempts across the whole pool. A join exchanges the full
// member list, and whatever one member finds spreads to all, so members of a large pool can each try less often.
const joinEach = 50 * time.Millisecond

// rejoiner periodically joins the seeds and dead members, which heals partitions. memberlist does not retry seeds, and
// gives up on a member that has been dead for half a minute. Only the goroutine that calls run accesses the fields.
type rejoiner struct {
	seeds      []seed
	remembered []netip.AddrPort
	fleet      string
	local      bool // See Options.isLoopbackOnly.

	members *members
	join    func(netip.AddrPort) error // Limited by memberlist's TCPTimeout.
	names   *names
	log     *slog.Logger

	hurried   bool      // Set from the loss of an EDS server until the interval has grown back to normal.
	quick     int       // Backoff exponent: the number of shortened intervals so far.
	unsettled time.Time // memberTable.lastDisruption as of the previous round.
	rests     rests
	outcome   map[string]string // The outcome that was logged for each seed in the previous round.
}

// joinTarget is an address that the rejoiner will try to join.
type target struct {
	addr netip.AddrPort
	seed string // The seed as configured. Empty for a remembered or dead member.
}

// run performs rounds of joins until ctx is done.
func (r *rejoiner) run(ctx context.Context) {
	defer r.names.wg.Wait()
	for lookUp := true; ctx.Err() == nil; {
		began := time.Now()
		r.round(ctx, lookUp)
		pause := r.pause()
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
		case <-r.names.news:
			// Do not resolve again, because a nameserver that returns a different subset each time would cause a busy
			// loop.
			return false
		case <-r.members.serverLost:
			r.hurried, r.quick = true, 0
			if soon := time.Now().Add(rand.N(r.pause())); soon.Before(next) {
				next = soon
			}
		case <-time.After(time.Until(next)):
			return true
		}
	}
}

// nextInterval returns the time until the next round, and advances the backoff.
func (r *rejoiner) pause() time.Duration {
	if r.members.others() > 0 && !r.hurried {
		r.quick = 0
		return rejoinEvery
	}
	most := rejoinEvery
	if r.hurried && r.members.servers() == 0 {
		most = rejoinLost
	}
	pause := min(rejoinSoon<<min(r.quick, 10), most)
	r.quick++
	r.hurried = r.hurried && pause < rejoinEvery
	return min(max(pause, r.turn()), rejoinEvery)
}

// scaledInterval returns how long each member should wait so that the pool as a whole makes one attempt per
// poolJoinSpacing.
func (r *rejoiner) turn() time.Duration { return time.Duration(r.members.others()+1) * joinEach }

// round tries once to join each target.
func (r *rejoiner) round(ctx context.Context, lookUp bool) {
	r.members.sweep(time.Now())
	if lookUp {
		r.lookUp(ctx)
	}
	outcome := make(map[string]string)
	targets := r.targets(outcome)
	errs := make([]error, len(targets))
	var g errgroup.Group
	g.SetLimit(joinAtOnce)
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
		r.report(t, errs[i], outcome)
	}
	r.rest(targets, errs)
	r.outcome = outcome // A seed that was skipped in this round is logged afresh the next time.
}

// updateSeedBackoffs backs off from seeds that were joined successfully but are not the gossip address of any member,
// provided this process is not alone. It clears the backoff of all other seeds.
func (r *rejoiner) rest(targets []target, errs []error) {
	alive, _ := r.members.addresses()
	for i, t := range targets {
		switch {
		case t.seed == "":
		case errs[i] != nil || alive[t.addr] || r.members.others() == 0:
			delete(r.rests, t.addr)
		default:
			r.rests.joined(t.addr, time.Now(), r.unsettled, r.turn())
		}
	}
}

// targets returns the addresses to join in this round: every seed that is neither a live member nor in backoff, a
// sample of dead members and, until the first other member is found, a sample of remembered ones.
func (r *rejoiner) targets(outcome map[string]string) []target {
	if lost := r.members.unsettledAt(); lost.After(r.unsettled) {
		r.unsettled = lost
		r.rests.wake(lost, r.turn())
	}
	now := time.Now()
	targets := slices.DeleteFunc(r.resolve(outcome), func(t target) bool { return !r.rests.due(t.addr, now) })
	alive, dead := r.members.addresses()
	for _, a := range sample(dead, deadTry) {
		targets = append(targets, target{addr: a})
	}
	select {
	case <-r.members.joined:
		r.remembered = nil
	default:
		for _, a := range sample(r.remembered, rememberedTry) {
			targets = append(targets, target{addr: a})
		}
	}
	missing := targets[:0]
	for _, t := range targets {
		if !alive[t.addr] {
			alive[t.addr] = true // This prevents duplicates.
			missing = append(missing, t)
		}
	}
	return missing
}

// startLookups starts resolving the seeds' host names. If a result changes, the next round starts early.
func (r *rejoiner) lookUp(ctx context.Context) {
	for _, s := range r.seeds {
		if s.host != "" {
			r.names.start(ctx, s.host)
		}
	}
}

// seedTargets returns the addresses of all seeds, as far as they have been resolved.
func (r *rejoiner) resolve(outcome map[string]string) []target {
	var targets []target
	for _, s := range r.seeds {
		if s.host == "" {
			targets = append(targets, target{addr: s.addr, seed: s.text})
			continue
		}
		known := r.names.known(s.host)
		switch {
		case known.err != nil:
			r.say(s.text, slog.LevelWarn, "its name cannot be resolved: "+cause(known.err.Error()), outcome)
		case !known.ended && time.Since(known.since) > lookupSlow:
			r.say(s.text, slog.LevelWarn, "no nameserver has answered yet", outcome)
		}
		for _, addr := range known.addrs {
			t := target{addr: netip.AddrPortFrom(addr.Unmap(), s.addr.Port()), seed: s.text}
			if r.local && elsewhere(t.addr) {
				r.say(t.String(), slog.LevelWarn, "it is on another machine, which cannot reach this member's loopback address: start this process with an address that the seed can reach", outcome)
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
