package gctune

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// Headroom is how much garbage the heap may accumulate before the next collection. GOGC sets it as a percentage of the
// live heap.
//
// For a large heap, serverGCPercent gives more headroom than is useful: an idle server with a 400 MB heap would take
// minutes to fill another 200 MB. The excess is also hard to get back. Long-lived objects end up scattered over all the
// space that the heap has ever used, so the runtime cannot return that space to the OS. A lower GOGC keeps the space
// small.
const (
	// GOGC changes in steps of this size, because setting it stops the world. One step is also the lowest GOGC, which
	// only an idle process gets.
	percentStep    = 10
	minBusyPercent = 20        // The minimum GOGC while the process allocates heavily.
	busyHeadroom   = 100 << 20 // The headroom to aim for while the process is busy, in bytes.
	idleHeadroom   = 32 << 20  // The headroom to aim for while the process is idle, in bytes.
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
	var h headroom
	for percent := serverGCPercent; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		metrics.Read(samples)
		next := h.update(samples[0].Value.Uint64(), samples[1].Value.Uint64())
		if next == percent {
			continue
		}
		debug.SetGCPercent(next)
		if next < percent && h.idle {
			// Return the freed memory to the OS now. The runtime would wait for two more collections, which take
			// minutes in an idle process.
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

// update takes a sample and returns the GOGC value to use. It must be called every sampleInterval with the size of the
// live heap and the cumulative number of bytes allocated.
//
// The process becomes busy as soon as it has allocated more than its busy headroom within one run of samples, and idle
// if a whole run passes without that. The result is the target headroom as a percentage of the live heap, rounded down
// to a multiple of percentStep and clamped. For example, a 400 MB heap gets 20 while busy and 10 while idle.
func (h *headroom) update(liveBytes, allocated uint64) int {
	h.samples++
	if busy := allocated-h.allocatedAtStart > max(busyHeadroom, liveBytes*minBusyPercent/100); busy ||
		h.samples >= idleSamples {
		*h = headroom{idle: !busy, allocatedAtStart: allocated}
	}
	targetBytes, minPercent := uint64(busyHeadroom), uint64(minBusyPercent)
	if h.idle {
		targetBytes, minPercent = idleHeadroom, percentStep
	}
	return int(min(max(100*targetBytes/max(liveBytes, 1)/percentStep*percentStep, minPercent), serverGCPercent))
}
