package xds

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A server that has just started is silent until it knows the fleet. An Envoy whose stream waits there
// hears of no change meanwhile, though another EDS server may be ready. So its stream ends, and Envoy
// opens the next one to the next server of its cluster. A gRPC program would come back to the same one.
const (
	awayEvery = 100 * time.Millisecond
	awayFor   = 5 * time.Second // after the start: a client may know no other server
)

// errAway ends a stream that another server can answer.
var errAway = status.Error(codes.Unavailable, "this EDS server has just started and does not know the whole fleet yet; another one does")

// arrivals are the streams that have asked for something since the server started, for awayFor.
type arrivals struct {
	mu      sync.Mutex
	streams map[*stream]struct{} // nil once that is over
}

func (a *arrivals) add(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.streams != nil {
		a.streams[s] = struct{}{}
	}
}

func (a *arrivals) remove(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.streams, s)
}

// run calls look for each of them, again and again while others is true.
func (a *arrivals) run(ctx context.Context, others func() bool, look func(*stream)) {
	tick, over := time.NewTicker(awayEvery), time.After(awayFor)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-over:
			a.mu.Lock()
			defer a.mu.Unlock()
			a.streams = nil
			return
		case <-tick.C:
		}
		if !others() {
			continue
		}
		a.mu.Lock()
		for s := range a.streams {
			look(s)
		}
		a.mu.Unlock()
	}
}

// sendAway ends a stream that waits.
func (s *Server) sendAway(st *stream) {
	if st.cut != nil && !st.client.Program.Load() && s.cache.IsWithholding(st.watcher) {
		st.client.SentAway.Store(true)
		st.cut(errAway)
	}
}
