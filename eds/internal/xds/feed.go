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
const maxRouteDelay = 2 * time.Second

// priorsPollInterval is how often the feed checks whether Options.PriorsEnd has passed. Until then, this server has
// only just started, and sends nothing to clients that already have more services than it knows.
const priorsPollInterval = 100 * time.Millisecond

// configFeed distributes clusters, routes and listeners to the streams that subscribe to them. It builds a
// routing.Table from each registry snapshot, and then offers the table to every subscriber, which sends its client
// whatever is new. These resources change only when services or routes do, so the single goroutine in run can notify
// all streams.
type configFeed struct {
	logger         *slog.Logger
	onProgress     func()         // Called whenever the progress of a client may have changed.
	emptyTable     *routing.Table // A table with the operator's settings but no services.
	snapshots      latest.Value[*registry.Snapshot]
	subscribed     latest.Signal    // Set when a stream subscribes.
	routeDelayOver latest.Signal    // Set when a stream's routes have been held back for maxRouteDelay.
	policyChanged  latest.Signal    // Set when the policy has changed.
	priorsEnd      func() time.Time // When honoursPriors is expected to become false. It is only logged.
	policy         func() Policy    // If nil, every client may read every service.

	// While this is true, clients that know more services than this server get no response. It never becomes true again,
	// so run has to release them only once.
	honoursPriors func(now time.Time) bool

	knowledgeNow func() registry.Knowledge // See Options.KnowledgeNow.
	// True while the table may be outdated, for example after a pause. It is not sent to any stream then.
	suspended atomic.Bool
	table     atomic.Pointer[routing.Table] // Nil until the server has finished discovering the gossip pool.
	// The latest snapshot, which table may not reflect yet.
	newest       atomic.Pointer[registry.Snapshot]
	tableSource  atomic.Pointer[registry.Snapshot] // The snapshot that table was built from.
	filtered     filteredTables
	routeConfigs routeConfigCache
	// The clients grouped by their progress, for ACK status queries.
	groups     groupCache
	generation atomic.Uint64 // Incremented by every event that invalidates groups.

	withheldLogged [len(configTypes)]atomic.Bool // Whether logWithheld has logged each type.

	siteMark        atomic.Pointer[string] // See Server.SetSiteMark.
	siteMarkChanged latest.Signal

	mu            sync.Mutex // Guards the streams. It must be locked after a configSubscriber's mutex.
	streams       map[*configSubscriber]struct{}
	publicStreams map[*configSubscriber]struct{} // The streams that subscribe to the routes for outside callers.
}

func newConfigFeed(opts Options, honoursPriors func(time.Time) bool, onProgress func()) *configFeed {
	return &configFeed{
		logger:     opts.Logger,
		onProgress: onProgress,
		emptyTable: routing.New(routing.Options{
			Subsets: opts.Subsets, Near: opts.Near, Policy: opts.LBPolicy, Reserved: opts.Reserved,
		}),
		snapshots:      latest.New[*registry.Snapshot](),
		subscribed:     latest.NewSignal(),
		routeDelayOver: latest.NewSignal(),
		policyChanged:  latest.NewSignal(),
		priorsEnd:      opts.PriorsEnd,
		honoursPriors:  honoursPriors,
		knowledgeNow:   opts.KnowledgeNow,
		policy:         opts.Policy,
		streams:        make(map[*configSubscriber]struct{}),
		publicStreams:  make(map[*configSubscriber]struct{}),

		siteMarkChanged: latest.NewSignal(),
	}
}

// latestTable returns the current table, or an empty table if the gossip pool has not settled yet.
func (f *configFeed) latestTable() *routing.Table {
	if table := f.table.Load(); table != nil {
		return table
	}
	return f.emptyTable
}

// update hands a snapshot to the feed. It never blocks.
func (f *configFeed) update(snap *registry.Snapshot) {
	if !snap.Knowledge.MayServe() {
		f.suspended.Store(true)
	}
	f.newest.Store(snap)
	f.snapshots.Put(snap)
}

// hasNewestRoutes reports whether the table contains the routes of the newest snapshot.
func (f *configFeed) hasNewestRoutes() bool {
	newest, source := f.newest.Load(), f.tableSource.Load()
	return newest != nil && source != nil && newest.Routes == source.Routes
}

// hasNewestCluster reports whether the table's cluster for a service reflects the settings in the newest snapshot.
func (f *configFeed) hasNewestCluster(service string) bool {
	newest, source := f.newest.Load(), f.tableSource.Load()
	if newest == nil || source == nil {
		return false
	}
	newService, inNewest := newest.Find(service)
	builtService, inBuilt := source.Find(service)
	return inNewest == inBuilt && routing.SameCluster(&newService, &builtService)
}

// run processes snapshots until ctx is done. It builds nothing until the first stream subscribes, because most Envoys
// need only endpoints.
func (f *configFeed) run(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-f.subscribed:
	}
	priors := time.NewTimer(0)
	defer priors.Stop()
	unanswered := time.NewTimer(ackTimeout) // Restarted after each change.
	defer unanswered.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-f.snapshots:
			if !f.applySnapshot(snap) {
				continue
			}
			unanswered.Reset(ackTimeout)
		case <-f.siteMarkChanged:
			// A newer snapshot is either waiting or not fit to be served. The next table gets the mark in both cases.
			snap := f.tableSource.Load()
			if snap == nil || snap != f.newest.Load() || !f.applySnapshot(snap) {
				continue
			}
			unanswered.Reset(ackTimeout)
		case <-priors.C:
			if f.honoursPriors(time.Now()) {
				priors.Reset(priorsPollInterval)
				continue
			}
		case <-f.routeDelayOver:
		case <-unanswered.C:
			for _, s := range f.subscribers() {
				f.offerIfOverdue(s)
			}
			continue
		case <-f.policyChanged:
			policy := f.policy()
			for _, s := range f.subscribers() {
				s.setPolicy(policy)
			}
		}
		for _, s := range f.subscribers() {
			f.lockAndOffer(s)
		}
	}
}

// applySnapshot builds the table for a snapshot and makes it current. It reports whether there may be something new to
// send.
func (f *configFeed) applySnapshot(snap *registry.Snapshot) (hasNews bool) {
	if !snap.Knowledge.MayServe() {
		f.suspended.Store(true)
		return false
	}
	before := f.latestTable()
	next, err := before.WithSiteMark(f.currentSiteMark()).Next(snap)
	if err != nil {
		f.logger.Error("omitted a cluster or route that Envoy would reject", "err", err)
	}
	if next != before {
		f.table.Store(next)
		f.generation.Add(1)
	}
	hasNews = next != before || f.suspended.Load()
	// Resume only if no newer snapshot is waiting, because that snapshot may have suspended the feed.
	if f.newest.Load() == snap {
		f.suspended.Store(false)
	}
	f.tableSource.Store(snap)
	f.onProgress()
	return hasNews
}

func (f *configFeed) subscribers() []*configSubscriber {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.streams))
}

// lockAndOffer is offer for callers that do not hold the subscriber's mutex.
func (f *configFeed) lockAndOffer(s *configSubscriber) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.offer(s)
}

// offerIfOverdue offers the current table to a subscriber that has not answered a response within ackTimeout.
func (f *configFeed) offerIfOverdue(s *configSubscriber) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.subscriptions {
		if s.subscriptions[i].isOverdue(time.Now()) {
			f.offer(s)
			return
		}
	}
}

// offer sends a subscriber what is new for each resource type, with clusters ahead of the routes that refer to them.
// The caller must hold the subscriber's mutex.
func (f *configFeed) offer(s *configSubscriber) {
	table := f.table.Load()
	if table == nil || f.suspended.Load() {
		return
	}
	if f.knowledgeNow != nil && !f.knowledgeNow().MayServe() {
		return
	}
	for i := range s.subscriptions {
		s.sendIfChanged(table, &s.subscriptions[i])
	}
}

// logWithheld logs that a client gets no response because it has more resources of a type than this server knows, which
// explains why the client does not acknowledge them. It logs each type once, because most clients have the same ones.
func (f *configFeed) logWithheld(typeURL string, clientHas, serverKnows int) {
	i := slices.Index(configTypes[:], typeURL)
	if f.withheldLogged[i].Swap(true) {
		return
	}
	f.logger.Info("clients have more clusters or routes than this server knows yet; withholding updates until it catches up",
		"type", configTypeNames[i], "before", clientHas, "now", serverKnows, "until", f.priorsEnd().Format(time.RFC3339))
}

// watch calls applyRequest to update a subscription, and opens a watch for it. Unless the watch is canceled, it calls
// the send function, either immediately or when there is something to send.
func (f *configFeed) watch(
	s *configSubscriber,
	typeURL string,
	applyRequest func(*configSubscription),
	send func(routing.Set),
) (cancel func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sub := s.subscriptionFor(typeURL)
	applyRequest(sub)
	sub.send = send
	sub.watchCount++
	if sub.watchCount == 1 {
		// If the stream closes before its first response, only the ledger can tell a wait that this client needs the type.
		s.updateLedger(sub)
	}
	f.noteProgress()
	f.offer(s) // Offer all types, because routes may have been waiting for this ACK of the clusters.
	watchCount := sub.watchCount
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		// A late cancellation must not close a newer watch.
		if sub.watchCount == watchCount {
			sub.send, sub.previousSend = nil, nil
		}
	}
}

// addSubscriber registers a subscriber for notifications, including those about policy changes.
func (f *configFeed) addSubscriber(s *configSubscriber) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.mu.Lock()
	f.streams[s] = struct{}{}
	f.mu.Unlock()
	if f.policy != nil {
		s.policy = f.policy()
	}
	f.subscribed.Set()
}

func (f *configFeed) removeSubscriber(s *configSubscriber) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.streams, s)
	delete(f.publicStreams, s)
	f.noteProgress()
}

// noteProgress records a change in what some client has or should have.
func (f *configFeed) noteProgress() {
	f.generation.Add(1)
	f.onProgress()
}
