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
	step      = 10
	busy      = 20        // The minimum GOGC while the process allocates heavily.
	roomBusy  = 100 << 20 // The approximate headroom in bytes while busy, if that is more than the minimum.
	roomRest  = 32 << 20  // The same while idle.
	lookEvery = time.Second
	calmLooks = 30 // The process is idle if it allocates less than the busy headroom during this many samples.
)

// AdaptToHeap keeps adjusting GOGC until stop is called. A large heap gets proportionally less headroom, and the least
// while the process is idle. Call it after ForServer.
func Follow() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	if os.Getenv("GOGC") == "" {
		following.Go(func() { follow(ctx) })
	}
	return func() {
		cancel()
		following.Wait()
	}
}

func follow(ctx context.Context) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	read := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	var r room
	for percent := server; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		metrics.Read(read)
		next := r.percent(read[0].Value.Uint64(), read[1].Value.Uint64())
		if next == percent {
			continue
		}
		debug.SetGCPercent(next)
		if next < percent && r.resting {
			// The runtime would only do this after two more collections, which take minutes when idle.
			debug.FreeOSMemory()
		}
		percent = next
	}
}

// headroom computes how much garbage the heap may accumulate. It grows immediately under load, and shrinks after
// idleSamples quiet samples.
type room struct {
	resting bool
	began   uint64 // Total bytes allocated when the current run of samples began.
	looks   int
}

// percent returns the GOGC value for a heap with live bytes in use. It must be called every sampleInterval with the
// cumulative number of bytes allocated.
func (r *room) percent(live, allocated uint64) int {
	r.looks++
	if much := allocated-r.began > max(roomBusy, live*busy/100); much || r.looks >= calmLooks {
		*r = room{resting: !much, began: allocated}
	}
	bytes, least := uint64(roomBusy), uint64(busy)
	if r.resting {
		bytes, least = roomRest, step
	}
	return int(min(max(100*bytes/max(live, 1)/step*step, least), server))
}
