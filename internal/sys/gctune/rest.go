package gctune

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// A large heap needs less room for garbage than server gives it: at rest half of 400 MB would last for minutes. And
// what lives for long is strewn over all the room that there was, which cannot be given back then.
const (
	step      = 10        // percent; there are few values, since to set one stops all goroutines
	busy      = 20        // percent by which it may grow at least while much garbage is made, and step otherwise
	roomBusy  = 100 << 20 // bytes by which it may grow then, roughly, where that is more
	roomRest  = 32 << 20  // and otherwise
	lookEvery = time.Second
	calmLooks = 30 // in which less garbage is made than a busy heap has room for: then it is at rest
)

// Follow comes after CollectEarly. Until stop is called it gives a large heap less room, and least while little garbage is made.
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
			debug.FreeOSMemory() // the runtime would do so after two more collections, which take minutes at rest
		}
		percent = next
	}
}

// room is for the garbage of a heap. It grows at once, and shrinks after calmLooks.
type room struct {
	resting bool
	began   uint64 // bytes that were allocated before the looks
	looks   int
}

// percent returns by how much a heap may grow of which live bytes are in use. It is called each lookEvery, with all
// bytes that were ever allocated.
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
