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

// routesWait is for how long at most a stream that follows clusters is sent no routes to new
// ones that it has not acknowledged.
const routesWait = 2 * time.Second

// priorsLook is how often it is asked whether clients are still believed that know more services.
const priorsLook = 100 * time.Millisecond

// feed hands clusters, routes and listeners to the streams that ask for them. They change only
// with services and their routes, so one goroutine, which run is, notifies all streams.
type feed struct {
	logger    *slog.Logger
	changed   func()         // called when clients may have come further
	empty     *routing.Table // with the operator's settings
	snapshots latest.Value[*registry.Snapshot]
	asked     latest.Signal    // a stream has asked for something
	late      latest.Signal    // routes of some stream have waited for long enough
	revised   latest.Signal    // there is another policy
	priorsEnd func() time.Time // until then no client is answered that knows more services
	policy    func() Policy    // nil: every client may read every service

	slept  func() bool                   // see Options
	held   atomic.Bool                   // the table may be of before a pause: no stream is offered it
	table  atomic.Pointer[routing.Table] // nil until the pool has settled
	newest atomic.Pointer[registry.Snapshot]
	made   atomic.Pointer[registry.Snapshot] // that table is of
	views  views
	joined configurations
	groups groups
	moves  atomic.Uint64 // counts what changes groups

	mu      sync.Mutex // taken after that of a follower
	streams map[*follower]struct{}
}

func newFeed(opts Options, changed func()) *feed {
	return &feed{
		logger: opts.Logger, changed: changed, empty: routing.New(routing.Options{Subsets: opts.Subsets, Near: opts.Near, Reserved: opts.Reserved}), snapshots: latest.New[*registry.Snapshot](),
		asked: latest.NewSignal(), late: latest.NewSignal(), revised: latest.NewSignal(), priorsEnd: opts.Priors, slept: opts.Slept, policy: opts.Policy, streams: make(map[*follower]struct{}),
	}
}

// latest returns the latest table, an empty one before the pool has settled.
func (f *feed) latest() *routing.Table {
	if table := f.table.Load(); table != nil {
		return table
	}
	return f.empty
}

// update receives a snapshot, and never blocks.
func (f *feed) update(snap *registry.Snapshot) {
	if !snap.Ready() {
		f.held.Store(true)
	}
	f.newest.Store(snap)
	f.snapshots.Put(snap)
}

// current reports whether the table has the routes of the newest snapshot.
func (f *feed) current() bool {
	newest, made := f.newest.Load(), f.made.Load()
	return newest != nil && made != nil && newest.Routes == made.Routes
}

// configured reports whether the table has the cluster of a service with the settings of the newest
// snapshot.
func (f *feed) configured(service string) bool {
	newest, made := f.newest.Load(), f.made.Load()
	if newest == nil || made == nil {
		return false
	}
	now, known := newest.Find(service)
	then, was := made.Find(service)
	return known == was && routing.SameCluster(&now, &then)
}

// run follows the snapshots until ctx ends. Nothing is made before a stream asks for it: most
// Envoys want endpoints alone.
func (f *feed) run(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-f.asked:
	}
	priors := time.NewTimer(0)
	defer priors.Stop()
	unanswered := time.NewTimer(answerWait) // after the last change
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

// take makes the table of a snapshot the current one, and reports whether streams may be offered more.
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

// look offers a stream the current table.
func (f *feed) look(s *follower) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.offer(s)
}

// remind offers the current table to a stream whose client has left a response without an answer.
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

// offer sends a stream what is new of each type, clusters before the routes to them. The caller
// holds the stream's mu.
func (f *feed) offer(s *follower) {
	table := f.table.Load()
	if table == nil || f.held.Load() || f.slept != nil && f.slept() {
		return
	}
	for i := range s.interests {
		s.try(table, &s.interests[i])
	}
}

// watch opens the watch of a stream for one type, as change says. send is called once, at
// once or later, unless the watch is canceled.
func (f *feed) watch(s *follower, typeURL string, change func(*interest), send func(routing.Set)) (cancel func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.of(typeURL)
	change(i)
	i.send = send
	i.opened++
	f.moved()
	f.offer(s) // routes may have waited for the clusters
	opened := i.opened
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if i.opened == opened {
			i.send, i.more = nil, nil
		}
	}
}

// join makes the feed notify a stream from here on, of other policies than that of now, too.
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

// moved notes that clients have something else, or are to have it.
func (f *feed) moved() {
	f.moves.Add(1)
	f.changed()
}
