package probe

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// watchPorts checks n open ports until the test ends. It returns a function that returns the times of the checks since its
// last call.
func watchPorts(t *testing.T, n int) (p *Prober, takeChecks func() []time.Time) {
	var mu sync.Mutex
	var checks []time.Time
	p = New(Options{Dial: func(context.Context, string, string) (net.Conn, error) {
		mu.Lock()
		checks = append(checks, time.Now())
		mu.Unlock()
		time.Sleep(time.Millisecond) // The result wakes up the loop between two batches.
		conn, peer := net.Pipe()
		return conn, peer.Close()
	}})
	var targets []Target
	for i := range n {
		targets = append(targets, Target{Key: target(i).Key, Kind: fleet.ProbeTCP, ThirdParty: true})
	}
	p.Watch(sortedTargets(targets))
	var wg sync.WaitGroup
	wg.Go(func() { p.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	return p, func() (taken []time.Time) {
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		taken, checks = checks, nil
		return taken
	}
}

func TestRequestedCheckDoesNotWaitForTheNextBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, takeChecks := watchPorts(t, 1)
		time.Sleep(DefaultInterval + timerResolution/2)
		takeChecks()
		p.Check(target(0).Key, false)
		if got := takeChecks(); len(got) != 1 {
			t.Errorf("there were %d checks before any time had passed, want 1", len(got))
		}
	})
}

func TestPeriodicChecksRunInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const endpoints = 1000
		_, takeChecks := watchPorts(t, endpoints)
		time.Sleep(2 * DefaultInterval)
		takeChecks()
		time.Sleep(DefaultInterval)
		checks, wakeUps := takeChecks(), make(map[time.Time]bool)
		for _, at := range checks {
			wakeUps[at] = true
		}
		if limit := int(DefaultInterval / timerResolution); len(checks) < endpoints || len(wakeUps) > limit {
			t.Errorf("%d checks ran at %d different times, want %d at no more than %d", len(checks), len(wakeUps), endpoints, limit)
		}
	})
}
