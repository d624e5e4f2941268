package sim

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/testutil/simnet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// world is one simulated fleet, together with what is really true of it.
//
// The models take turns: all their code runs with mu held, and releases it only in sleep and blocking. Between two such
// calls, a model sees and changes the world atomically.
type world struct {
	mu         sync.Mutex
	goroutines sync.WaitGroup

	t     *testing.T
	seed  uint64
	dir   string
	tally *tally
	trace *trace
	net   *simnet.Net
	// plan draws the fleet, the faults and the activities. Only the main goroutine uses it, and how often does not depend
	// on the outcome of a round, so a seed always has the same plan.
	plan dice
	// jitter draws the callers' requests and the time that an Envoy takes for an update.
	jitter dice

	hasCA    bool
	machines []*machine
	servers  []*server
	envoys   []*envoy
	slots    []*slot
	operator *operator

	apps           []*app           // Every application that has ever been started, oldest first.
	calls          map[string]*call // The calls that Envoys are waiting for, by path.
	lastCall       int
	lastRegistrant int
	backup         *backup
	round          round
	lockOutEndsAt  time.Time // Until when a revocation may remove the containers of absent agents.
	restoredAt     time.Time // When the restored server last started from a backup.
	hasEverLostAll bool      // All servers have lost their data in one round.
	hasStopped     bool      // A violation has ended this seed, or it is being shut down.

	lastRelease      int  // The newest version of splitService.
	hasAbandonedApps bool // Applications have crashed, and will not be started again.
	hasAwaitedFinish bool
	areCallersIdle   bool
}

// story is what the seeds of one test have in common.
type story struct {
	buildFleet, playRound func(*world)
	rounds                int // How often playRound is called.
}

func newWorld(t *testing.T, seed uint64, dir string, total *tally) *world {
	return &world{
		t:      t,
		seed:   seed,
		dir:    dir,
		tally:  total,
		trace:  &trace{began: time.Now()},
		net:    simnet.New(seed),
		calls:  make(map[string]*call),
		plan:   dice{rand.New(rand.NewPCG(seed, 1))},
		jitter: dice{rand.New(rand.NewPCG(seed, 2))},
	}
}

func (w *world) run(s story) {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.shutDown()
	w.tally.seeds++
	s.buildFleet(w)
	w.startFleet()
	w.awaitRecovery()
	for i := 0; i < s.rounds && !w.hasStopped; i++ {
		s.playRound(w)
	}
}

// shutDown cuts every machine's power, and waits until all goroutines have exited.
func (w *world) shutDown() {
	w.hasStopped = true
	w.tally.fleetTime += time.Since(w.trace.began)
	for _, m := range w.machines {
		w.powerOff(m)
	}
	w.blocking(w.goroutines.Wait)
	// Libraries leave goroutines behind that end after a timeout. The bubble's clock stops when the test returns.
	w.sleep(5 * time.Minute)
}

// spawn runs a model in a new goroutine. The channel is closed when it has returned.
func (w *world) spawn(model func()) <-chan struct{} {
	done := make(chan struct{})
	w.goroutines.Go(func() {
		defer close(done)
		w.mu.Lock()
		defer w.mu.Unlock()
		model()
	})
	return done
}

// blocking lets the other models run during a call that may wait. The call must not touch the world.
func (w *world) blocking(call func()) {
	w.mu.Unlock()
	defer w.mu.Lock()
	call()
}

func (w *world) sleep(d time.Duration) { w.blocking(func() { time.Sleep(d) }) }

// sleepUnlessDone sleeps, and reports whether ctx is still active afterwards.
func (w *world) sleepUnlessDone(ctx context.Context, d time.Duration) bool {
	w.blocking(func() { _ = backoff.Sleep(ctx, d) })
	return ctx.Err() == nil
}

func (w *world) await(events ...<-chan struct{}) {
	w.blocking(func() {
		for _, done := range events {
			<-done
		}
	})
}

// must ends the test if the simulation itself cannot do its work.
func (w *world) must(err error) {
	if err != nil {
		panic(err)
	}
}

func (w *world) count(what string) { w.tally.counts[what]++ }

type dice struct{ *rand.Rand }

func (d dice) between(shortest, longest time.Duration) time.Duration {
	return shortest + time.Duration(d.Int64N(int64(longest-shortest)))
}

func (d dice) chance(probability float64) bool { return d.Float64() < probability }

func pick[T any](d dice, choices []T) T { return choices[d.IntN(len(choices))] }

func filter[T any](all []T, keep func(T) bool) (kept []T) {
	for _, v := range all {
		if keep(v) {
			kept = append(kept, v)
		}
	}
	return kept
}

func latestOf(times ...time.Time) (latest time.Time) {
	for _, t := range times {
		if t.After(latest) {
			latest = t
		}
	}
	return latest
}
