package e2e

import (
	"sync"
	"testing"
	"time"
)

// stallMeter records the periods in which the test process did not run. A shared machine can stall for seconds, and a
// test that limits a duration must not count that against the product.
type stallMeter struct {
	mu       sync.Mutex
	lastTick time.Time
	stalls   [][2]time.Time // The beginning and the end of each stall.
}

const (
	stallMeterInterval = 20 * time.Millisecond
	minStall           = 250 * time.Millisecond // Shorter delays are ordinary on a busy machine.
)

// startStallMeter records stalls until the test ends.
func startStallMeter(t *testing.T) *stallMeter {
	m := &stallMeter{lastTick: time.Now()}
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
func (m *stallMeter) tick() [][2]time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if now.Sub(m.lastTick) > minStall {
		m.stalls = append(m.stalls, [2]time.Time{m.lastTick, now})
	}
	m.lastTick = now
	return m.stalls
}

// elapsed returns the time between two past moments, without the stalls.
func (m *stallMeter) elapsed(from, to time.Time) time.Duration {
	total := to.Sub(from)
	elapsed := total
	for _, stall := range m.tick() {
		elapsed -= max(0, min(stall[1].Sub(from), total)-max(stall[0].Sub(from), 0))
	}
	return elapsed
}
