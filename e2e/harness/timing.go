package harness

import (
	"slices"
	"sync"
	"testing"
	"time"
)

// AssertMaxDuration fails the test if the longest of took exceeds most, which is at least ten times the typical
// value.
func AssertMaxDuration(t *testing.T, what string, most time.Duration, took []time.Duration) {
	t.Helper()
	slices.Sort(took)
	t.Logf("%s: median %s, worst %s", what, took[len(took)/2], took[len(took)-1])
	if worst := took[len(took)-1]; worst > most {
		t.Errorf("%s: %s, want at most %s", what, worst, most)
	}
}

// StallMeter records the periods in which the test process did not run. A shared machine can stall for seconds, and a
// test that limits a duration must not count that against the product.
type StallMeter struct {
	mu       sync.Mutex
	lastTick time.Time
	stalls   [][2]time.Time // The beginning and the end of each stall.
}

const (
	stallMeterInterval = 20 * time.Millisecond
	minStall           = 250 * time.Millisecond // Shorter delays are ordinary on a busy machine.
)

// StartStallMeter records stalls until the test ends.
func StartStallMeter(t *testing.T) *StallMeter {
	m := &StallMeter{lastTick: time.Now()}
	var ticking sync.WaitGroup
	t.Cleanup(ticking.Wait)
	ticking.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(stallMeterInterval) {
			m.tick()
		}
	})
	return m
}

// tick records that the process is running, and returns the stalls so far.
func (m *StallMeter) tick() [][2]time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if now.Sub(m.lastTick) > minStall {
		m.stalls = append(m.stalls, [2]time.Time{m.lastTick, now})
	}
	m.lastTick = now
	return m.stalls
}

// Elapsed returns the time between two past moments, without the stalls.
func (m *StallMeter) Elapsed(from, to time.Time) time.Duration {
	total := to.Sub(from)
	elapsed := total
	for _, stall := range m.tick() {
		elapsed -= max(0, min(stall[1].Sub(from), total)-max(stall[0].Sub(from), 0))
	}
	return elapsed
}
