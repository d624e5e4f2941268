package sim

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

var (
	seedFlag     = flag.Uint64("seed", 0, "run only this seed")
	durationFlag = flag.Duration("duration", 0, "run new seeds for this long, a third of it in each of the three tests")
	seedsFlag    = flag.Int("seeds", 0, "run this many new seeds in each of the three tests, however long they take")
	faultsFlag   = flag.String("faults", "", "use only these kinds of fault, separated by commas")
	strictFlag   = flag.Bool("strict", false, "fail on known violations too")
)

const (
	roundsPerSeed = 6
	// realTimeLimit ends a seed whose virtual time has stopped. That happens if a goroutine waits for a mutex whose
	// holder waits for time to pass.
	realTimeLimit = 10 * time.Minute
)

// fixedSeeds are the seeds that a test plays unless the flags ask for others. CI plays few, because faults are found by
// new seeds rather than by repeating old ones.
type fixedSeeds struct {
	short, full      []uint64
	lastInReleaseRun uint64 // A release run plays every seed from 1 to this one.
}

func TestFleetKeepsItsPromises(t *testing.T) {
	const seedThatBrokeAnInvariant = 18
	const seedWithReportsAtAnotherServer = 7
	const seedWithAMoveAfterAFailedReload = 157734310
	runSeeds(t, faultRounds, fixedSeeds{
		short:            []uint64{1, 2, 3},
		full:             []uint64{4, 5, 6, seedWithReportsAtAnotherServer, seedThatBrokeAnInvariant, seedWithAMoveAfterAFailedReload},
		lastInReleaseRun: 24,
	})
}

func TestLeftoverOverridesCauseNoUnexplainedOutage(t *testing.T) {
	const seedWithAnAutomaticRollback = 8
	const seedWithPortsReusedAfterAReboot = 332267129
	runSeeds(t, releases, fixedSeeds{
		short:            []uint64{1},
		full:             []uint64{2, 3, seedWithAnAutomaticRollback, seedWithPortsReusedAfterAReboot},
		lastInReleaseRun: 8,
	})
}

func TestProtectedEndpointsGetNoOpenRoutes(t *testing.T) {
	runSeeds(t, logins, fixedSeeds{short: []uint64{4}, full: []uint64{1, 2, 3}, lastInReleaseRun: 12})
}

// runSeeds plays a story with the seeds that the flags ask for, or else with the fixed seeds.
func runSeeds(t *testing.T, s story, fixed fixedSeeds) {
	requireKnownFaults(t)
	// Few goroutines are runnable at any moment of virtual time, so a second processor would only spin.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	total := &tally{counts: make(map[string]int)}
	began := time.Now()
	switch {
	case *seedFlag != 0:
		runSeed(t, *seedFlag, total, s)
	case *seedsFlag > 0, *durationFlag > 0:
		failsFast := flag.Lookup("test.failfast").Value.String() == "true"
		isDone := func(played int) bool {
			if *seedsFlag > 0 {
				return played >= *seedsFlag
			}
			return time.Since(began) >= *durationFlag/3
		}
		for played := 0; !isDone(played) && !(failsFast && t.Failed()); played++ {
			runSeed(t, fixed.lastInReleaseRun+1+rand.Uint64N(1e9), total, s)
		}
	case testing.Short():
		for _, seed := range fixed.short {
			runSeed(t, seed, total, s)
		}
	case prereq.IsReleaseRun():
		for seed := range fixed.lastInReleaseRun {
			runSeed(t, seed+1, total, s)
		}
	default:
		for _, seed := range fixed.full {
			runSeed(t, seed, total, s)
		}
	}
	fmt.Print(total.summary(time.Since(began)))
}

// requireKnownFaults ends the test if -faults has a misspelled name, which would otherwise go untested without notice.
func requireKnownFaults(t *testing.T) {
	if *faultsFlag == "" {
		return
	}
	var known []string
	for _, kind := range faultKinds {
		known = append(known, kind.name)
	}
	for name := range strings.SplitSeq(*faultsFlag, ",") {
		if !slices.Contains(known, name) {
			t.Fatalf("-faults has %q: want one of %s", name, strings.Join(known, ", "))
		}
	}
}

func runSeed(t *testing.T, seed uint64, total *tally, s story) {
	watchdog := time.AfterFunc(realTimeLimit, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d has not finished after %s of real time", seed, realTimeLimit))
	})
	defer watchdog.Stop()
	dir := newDiskDir(t)
	defer os.RemoveAll(dir)
	t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			newWorld(t, seed, dir, total).run(s)
		})
	})
}

// newDiskDir returns a directory for the machines' disks. It is in memory if possible, because waiting for fsync would
// take most of the real time.
func newDiskDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "rollcall-sim-")
	if err != nil {
		return t.TempDir()
	}
	return dir
}

// tally counts what all seeds have done, which shows that the invariants were put to the test.
type tally struct {
	seeds, faults int
	fleetTime     time.Duration
	counts        map[string]int
}

func (t *tally) summary(realTime time.Duration) string {
	var b strings.Builder
	for _, what := range slices.Sorted(maps.Keys(t.counts)) {
		fmt.Fprintf(&b, "%8d  %s\n", t.counts[what], what)
	}
	fmt.Fprintf(&b, "%d seeds, %d faults, %s of fleet time in %s\n",
		t.seeds, t.faults, t.fleetTime.Round(time.Second), realTime.Round(time.Second))
	return b.String()
}
