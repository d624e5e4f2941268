// Package challenger verifies that members of the gossip pool are at the addresses that they claim. It sends each
// member a challenge at its gossip address, with exponential backoff, until the member has answered once. Package admit
// uses the results.
//
// A memberlist ping would not be a proof, because its reply is only matched by a sequence number and may come from any
// address.
package challenger

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	// Limit on concurrent challenges. Each takes at most gossip's probe timeout.
	atOnce    = 512
	asideMost = 128 // A separate limit for members that have missed maxFastAttempts challenges.
	// After this many misses a member uses the slow lane, so that fake members cannot delay real ones.
	several = 3
	// The first backoff after an unanswered challenge. It doubles up to maxBackoff.
	firstRetry = 100 * time.Millisecond
	lastRetry  = 5 * time.Second
	roundsMost = 10 * time.Second
)

// TimeToProve returns how long it may take to prove n genuine members. It allows for retries, because the first
// challenges may arrive before a member knows the sender.
func Rounds(n int) time.Duration {
	return min(roundsMost, time.Duration(several+n/atOnce)*time.Second)
}

// State says whether a member has proven its address.
type State int

// The states of a proof.
const (
	Unasked State = iota // No challenge has completed yet.
	Silent               // The member has not answered any challenge yet.
	Proven               // The member has answered at its gossip address.
	Stale                // The member was proven before Renew, and is being challenged again.
	Lapsed               // The member was proven before Renew, but has missed several challenges since.
)

type key struct {
	id     uuid.UUID
	gossip netip.AddrPort
}

func keyOf(m *fleet.Member) key { return key{m.ID, m.Gossip} }

// Challenger challenges members and records the results. Run does the work. The other methods never block and are safe
// for concurrent use, except that calls to Watch must not overlap.
type Voucher struct {
	ask     func(context.Context, *fleet.Member) bool
	changed latest.Signal
	renewed latest.Signal
	watched latest.Value[watch]
	turns   *semaphore.Weighted
	aside   *semaphore.Weighted

	mu       sync.Mutex
	states   map[key]State
	revision uint64 // Incremented whenever states changes.
}

// watchList holds the arguments of the latest call to Watch.
type watch struct {
	members   []*fleet.Member
	inService func() map[uuid.UUID]bool
}

// New returns a Challenger that sends challenges with the given function, which must apply its own timeout. The known
// members were proven before a restart.
func New(ask func(context.Context, *fleet.Member) bool, known []*fleet.Member) *Voucher {
	v := &Voucher{ask: ask, changed: latest.NewSignal(), renewed: latest.NewSignal(), watched: latest.New[watch](),
		turns: semaphore.NewWeighted(atOnce), aside: semaphore.NewWeighted(asideMost), states: make(map[key]State)}
	for _, m := range known {
		v.states[keyOf(m)] = Proven
	}
	return v
}

// Watch replaces the set of members to prove. Members that remain keep their state. A member that is no longer listed
// keeps its proof only while it is still in service. That way, members that gossip lost for a long time stay in service
// when they return, but replaying a message from a member that has left does not get it served. inService is called
// later by Run, and only if it is needed.
func (v *Voucher) Watch(members []*fleet.Member, inService func() map[uuid.UUID]bool) {
	v.watched.Put(watch{members, inService})
}

// Renew challenges every member again, because an earlier proof may have relied on a gossip key that has since been
// removed. It never blocks.
func (v *Voucher) Renew() { v.renewed.Set() }

// State returns the state of m's proof for its current gossip address.
func (v *Voucher) State(m *fleet.Member) State {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.states[keyOf(m)]
}

// Revision changes whenever State may return a different result.
func (v *Voucher) Revision() uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.revision
}

// Changed is signalled after a challenge has changed a member's state.
func (v *Voucher) Changed() <-chan struct{} { return v.changed }

// task is a watched member, with the function that cancels its challenges.
type asking struct {
	member *fleet.Member
	stop   context.CancelFunc
}

// Run sends challenges until ctx is done, and returns once all of them have finished. It must only be called once.
func (v *Voucher) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	asked := make(map[key]asking)
	ask := func(m *fleet.Member) {
		one, stop := context.WithCancel(ctx)
		asked[keyOf(m)] = asking{m, stop}
		if v.State(m) != Proven {
			wg.Go(func() { v.prove(one, m) })
		}
	}
	for {
		var latest watch
		select {
		case <-ctx.Done():
			for _, a := range asked {
				a.stop()
			}
			return
		case <-v.renewed:
			for _, a := range asked { // An answer that is in flight may predate the removal of the key.
				a.stop()
			}
			v.doubt()
			for _, a := range asked {
				ask(a.member)
			}
			continue
		case latest = <-v.watched:
		}
		wanted := make(map[key]bool, len(latest.members))
		for _, m := range latest.members {
			wanted[keyOf(m)] = true
			if _, ok := asked[keyOf(m)]; !ok {
				ask(m)
			}
		}
		for k, a := range asked {
			if !wanted[k] {
				a.stop()
				delete(asked, k)
			}
		}
		v.forget(wanted, latest.inService)
	}
}

// prove challenges m until it answers or ctx is done.
func (v *Voucher) prove(ctx context.Context, m *fleet.Member) {
	turns := v.turns
	for i, pause := 1, firstRetry; ; i, pause = i+1, min(2*pause, lastRetry) {
		if i > several {
			turns = v.aside
		}
		if turns.Acquire(ctx, 1) != nil {
			return
		}
		answered := v.ask(ctx, m)
		turns.Release(1)
		if ctx.Err() != nil {
			return
		}
		v.note(ctx, m, answered, i)
		if answered {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// recordResult stores the result of the n-th challenge of m, unless m is no longer watched.
func (v *Voucher) note(ctx context.Context, m *fleet.Member, answered bool, n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	was := v.states[keyOf(m)]
	s := was
	switch {
	case answered:
		s = Proven
	case was == Unasked:
		s = Silent
	case was == Stale && n >= several:
		s = Lapsed
	}
	if ctx.Err() != nil || s == was {
		return
	}
	v.states[keyOf(m)] = s
	v.revision++
	v.changed.Set()
}

// markAllStale marks every proof as stale.
func (v *Voucher) doubt() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for k, s := range v.states {
		if s == Proven {
			v.states[k] = Stale
		}
	}
	v.revision++
}

// forget drops the state of members that are no longer watched, except for the proofs of those that are still in
// service.
func (v *Voucher) forget(wanted map[key]bool, inService func() map[uuid.UUID]bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var serving map[uuid.UUID]bool
	for k, state := range v.states {
		if wanted[k] {
			continue
		}
		once := state == Proven || state == Stale
		if once && serving == nil {
			serving = inService()
		}
		if !once || !serving[k.id] {
			delete(v.states, k)
			v.revision++
		}
	}
}
