package gctune

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// A large heap needs less headroom for garbage than serverGCPercent gives it. An idle server with a 400 MB heap would
// take minutes to fill another 200 MB. Long-lived objects also fragment all the space that the heap has used, so the
// runtime cannot return it to the OS.
const (
	// GOGC changes in coarse steps, because setting it stops the world. This is also the minimum while idle.
	percentStep    = 10
	minBusyPercent = 20        // The minimum GOGC while the process allocates heavily.
	busyHeadroom   = 100 << 20 // The approximate headroom in bytes while busy, if that is more than the minimum.
	idleHeadroom   = 32 << 20  // The same while idle.
	sampleInterval = time.Second
	idleSamples    = 30 // The process is idle if it allocates less than the busy headroom during this many samples.
)

// AdaptToHeap keeps adjusting GOGC until stop is called. A large heap gets proportionally less headroom, and the least
// while the process is idle. Call it after ForServer.
func AdaptToHeap() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	if os.Getenv("GOGC") == "" {
		running.Go(func() { adaptLoop(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func adaptLoop(ctx context.Context) {
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	var r headroom
	for percent := serverGCPercent; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		metrics.Read(samples)
		next := r.percent(samples[0].Value.Uint64(), samples[1].Value.Uint64())
		if next == percent {
			continue
		}
		debug.SetGCPercent(next)
		if next < percent && r.idle {
			// The runtime would only do this after two more collections, which take minutes when idle.
			debug.FreeOSMemory()
		}
		percent = next
	}
}

// headroom computes how much garbage the heap may accumulate. It grows immediately under load, and shrinks after
// idleSamples quiet samples.
type headroom struct {
	idle             bool
	allocatedAtStart uint64 // Total bytes allocated when the current run of samples began.
	samples          int
}

// percent returns the GOGC value for a heap with live bytes in use. It must be called every sampleInterval with the
// cumulative number of bytes allocated.
func (r *headroom) percent(live, allocated uint64) int {
	r.samples++
	if busy := allocated-r.allocatedAtStart > max(busyHeadroom, live*minBusyPercent/100); busy ||
		r.samples >= idleSamples {
		*r = headroom{idle: !busy, allocatedAtStart: allocated}
	}
	bytes, minPercent := uint64(busyHeadroom), uint64(minBusyPercent)
	if r.idle {
		bytes, minPercent = idleHeadroom, percentStep
	}
	return int(min(max(100*bytes/max(live, 1)/percentStep*percentStep, minPercent), serverGCPercent))
}
