package xds

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// maxRouteDelay is the longest time for which routes to new clusters are held back while the client has not
// acknowledged those clusters.
const routesWait = 2 * time.Second

// priorsPollInterval is how often the feed checks whether the startup period has ended, during which clients that know
// more services get no response.
const priorsLook = 100 * time.Millisecond

// configFeed distributes clusters, routes and listeners to the streams that subscribe to them. These resources change
// only when services or routes do, so the single goroutine in run can notify all streams.
type feed struct {
	logger    *slog.Logger
	changed   func()         // Called whenever the progress of a client may have changed.
	empty     *routing.Table // A table with the operator's settings but no services.
	snapshots latest.Value[*registry.Snapshot]
	asked     latest.Signal    // Set when a stream subscribes.
	late      latest.Signal    // Set when a stream's routes have been held back for maxRouteDelay.
	revised   latest.Signal    // Set when the policy has changed.
	priorsEnd func() time.Time // Until this time, clients that know more services than this server get no response.
	policy    func() Policy    // If nil, every client may read every service.

	slept func() bool // See Options.WasPaused.
	// True while the table may be outdated, for example after a pause. It is not sent to any stream then.
	held   atomic.Bool
	table  atomic.Pointer[routing.Table] // Nil until the gossip pool has settled.
	newest atomic.Pointer[registry.Snapshot]
	made   atomic.Pointer[registry.Snapshot] // The snapshot that table was built from.
	views  views
	joined configurations
	groups groups
	moves  atomic.Uint64 // Incremented by every event that invalidates groups.

	mu      sync.Mutex // Guards streams. It must be locked after a configSubscriber's mutex.
	streams map[*follower]struct{}
}

func newFeed(opts Options, changed func()) *feed {
	return &feed{
		logger: opts.Logger, changed: changed, empty: routing.New(routing.Options{Subsets: opts.Subsets, Near: opts.Near, Reserved: opts.Reserved}), snapshots: latest.New[*registry.Snapshot](),
		asked: latest.NewSignal(), late: latest.NewSignal(), revised: latest.NewSignal(), priorsEnd: opts.Priors, slept: opts.Slept, policy: opts.Policy, streams: make(map[*follower]struct{}),
	}
}

// latestTable returns the current table, or an empty table if the gossip pool has not settled yet.
func (f *feed) latest() *routing.Table {
	if table := f.table.Load(); table != nil {
		return table
	}
	return f.empty
}

// update hands a snapshot to the feed. It never blocks.
func (f *feed) update(snap *registry.Snapshot) {
	if !snap.Ready() {
		f.held.Store(true)
	}
	f.newest.Store(snap)
	f.snapshots.Put(snap)
}

// hasNewestRoutes reports whether the table contains the routes of the newest snapshot.
func (f *feed) current() bool {
	newest, made := f.newest.Load(), f.made.Load()
	return newest != nil && made != nil && newest.Routes == made.Routes
}

// hasNewestCluster reports whether the table's cluster for a service reflects the settings in the newest snapshot.
func (f *feed) configured(service string) bool {
	newest, made := f.newest.Load(), f.made.Load()
	if newest == nil || made == nil {
		return false
	}
	now, known := newest.Find(service)
	then, was := made.Find(service)
	return known == was && routing.SameCluster(&now, &then)
}

// run processes snapshots until ctx is done. It builds nothing until the first stream subscribes, because most Envoys
// need only endpoints.
func (f *feed) run(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-f.asked:
	}
	priors := time.NewTimer(0)
	defer priors.Stop()
	unanswered := time.NewTimer(answerWait) // Restarted after each change.
	defer unanswered.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-f.snapshots:
			if !f.take(snap) {
				continue
			}
			unanswered.Reset(answerWait)
		case <-priors.C:
			if time.Now().Before(f.priorsEnd()) {
				priors.Reset(priorsLook)
				continue
			}
		case <-f.late:
		case <-unanswered.C:
			for _, s := range f.followers() {
				f.remind(s)
			}
			continue
		case <-f.revised:
			policy := f.policy()
			for _, s := range f.followers() {
				s.revise(policy)
			}
		}
		for _, s := range f.followers() {
			f.look(s)
		}
	}
}

// applySnapshot builds the table for a snapshot and makes it current. It reports whether there may be something new to
// send.
func (f *feed) take(snap *registry.Snapshot) (more bool) {
	if !snap.Ready() {
		f.held.Store(true)
		return false
	}
	before := f.latest()
	next, err := before.Next(snap)
	if err != nil {
		f.logger.Error("service has no cluster or no route: Envoy would reject it", "err", err)
	}
	if next != before {
		f.table.Store(next)
		f.moves.Add(1)
	}
	more = next != before || f.held.Load()
	if f.newest.Load() == snap {
		f.held.Store(false)
	}
	f.made.Store(snap)
	f.changed()
	return more
}

func (f *feed) followers() []*follower {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.streams))
}

// lockAndOffer is offer for callers that do not hold the subscriber's mutex.
func (f *feed) look(s *follower) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.offer(s)
}

// offerIfOverdue offers the current table to a subscriber that has not answered a response within ackTimeout.
func (f *feed) remind(s *follower) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.interests {
		if s.interests[i].unanswered(time.Now()) {
			f.offer(s)
			return
		}
	}
}

// offer sends a subscriber what is new for each resource type, with clusters ahead of the routes that refer to them.
// The caller must hold the subscriber's mutex.
func (f *feed) offer(s *follower) {
	table := f.table.Load()
	if table == nil || f.held.Load() || f.slept != nil && f.slept() {
		return
	}
	for i := range s.interests {
		s.try(table, &s.interests[i])
	}
}

// watch applies change to a subscription and opens a watch for it. Unless the watch is canceled, send is called, either
// immediately or when there is something to send.
func (f *feed) watch(s *follower, typeURL string, change func(*interest), send func(routing.Set)) (cancel func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.of(typeURL)
	change(i)
	i.send = send
	i.opened++
	f.moved()
	f.offer(s) // Offer all types, because routes may have been waiting for this ACK of the clusters.
	opened := i.opened
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if i.opened == opened {
			i.send, i.more = nil, nil
		}
	}
}

// addSubscriber registers a subscriber for notifications, including those about policy changes.
func (f *feed) join(s *follower) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.mu.Lock()
	f.streams[s] = struct{}{}
	f.mu.Unlock()
	if f.policy != nil {
		s.policy = f.policy()
	}
	f.asked.Set()
}

func (f *feed) forget(s *follower) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.streams, s)
	f.moved()
}

// noteProgress records a change in what some client has or should have.
func (f *feed) moved() {
	f.moves.Add(1)
	f.changed()
}
