package xds

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A server that has just started sends nothing until it knows the whole fleet. An Envoy that waits on such a server
// misses updates, even though another EDS server may be ready. The server therefore redirects the Envoy by closing its
// stream, and Envoy reconnects to the next server in its cluster. Proxyless gRPC clients are not redirected, because
// they would reconnect to the same server.
const (
	redirectInterval = 100 * time.Millisecond
	// Redirects stop this long after the start, because a client may know no other server.
	redirectPeriod = 5 * time.Second
)

// errRedirect closes a stream that another server is able to answer.
var errRedirect = status.Error(codes.Unavailable,
	"this EDS server has just started and does not know the whole fleet yet; another one does")

// startupStreams tracks the streams that send a request during the first redirectPeriod after the server starts.
type startupStreams struct {
	mu      sync.Mutex
	streams map[*stream]struct{} // Nil once that period is over.
}

func (ss *startupStreams) add(s *stream) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.streams != nil {
		ss.streams[s] = struct{}{}
	}
}

func (ss *startupStreams) remove(s *stream) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	delete(ss.streams, s)
}

// run periodically calls visit for each stream, provided that hasReadyPeer returns true. It returns after
// redirectPeriod.
func (ss *startupStreams) run(ctx context.Context, hasReadyPeer func() bool, visit func(*stream)) {
	tick, periodOver := time.NewTicker(redirectInterval), time.After(redirectPeriod)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-periodOver:
			ss.mu.Lock()
			defer ss.mu.Unlock()
			ss.streams = nil
			return
		case <-tick.C:
		}
		if !hasReadyPeer() {
			continue
		}
		ss.mu.Lock()
		for s := range ss.streams {
			visit(s)
		}
		ss.mu.Unlock()
	}
}

// redirectIfWaiting closes the stream of an Envoy that this server cannot answer yet.
func (s *Server) redirectIfWaiting(st *stream) {
	if st.cancel != nil && !st.client.Proxyless.Load() && s.cache.IsWithholding(st.watcher) {
		st.client.Redirected.Store(true)
		st.cancel(errRedirect)
	}
}
