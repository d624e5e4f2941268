// Package timeseries keeps the last hour of each service, with one point every ten seconds: the numbers of completed
// and failed requests, and whether its endpoints were serving. It also detects outages from that data.
//
// Each client reports its load to only one EDS server, so the servers exchange their counters, and each has the totals
// for the whole fleet. A restarted server backfills the hour from another server.
package timeseries

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// Options provide the dependencies of a Store.
type Options struct {
	// Returns the requests that this server's clients have reported since the last call, by service.
	TakeRequests func() map[string]loadstats.Requests
	Servers      func() []*fleet.Member // Returns the other live EDS servers.
	// Sends a request to another EDS server, whose Store handles it in Answer, and returns the response.
	QueryPeer func(ctx context.Context, server *fleet.Member, question []byte) ([]byte, error)
	// Returns what the callers of each service got since the last call. It is called once for each point, and may be nil.
	TakeCallers func(now time.Time) map[string]client.Callers
	// Returns since when the callers of each hanging service have got no answer. It may be nil.
	Hanging func() map[string]time.Time

	MaxFailed   float64                  // The fraction of failed requests at which a service has an outage.
	PastOutages map[string]client.Outage // The outages from before the restart.
	// Called with all finished outages whenever one ends. It must not block.
	SaveOutages func(map[string]client.Outage)
}

// Store contains the time series of all services. It is safe for concurrent use, except that Update and Run must each
// be called from only one goroutine.
type Store struct {
	Options
	latest latest.Value[*registry.Snapshot]

	mu sync.Mutex
	// The last Snapshot observed. Nil until the server has finished discovering the fleet.
	snap        *registry.Snapshot
	series      map[string]*serviceSeries // Keyed by service.
	lastIndex   int                       // The ring index of the latest point.
	lastPointAt time.Time                 // When the latest point ended.
	localPoints int                       // The number of points that this server has recorded itself.
	knownPoints int                       // localPoints plus the backfilled points.
	coverage    coverage
	peers       map[uuid.UUID]*peerState
	pastOutages map[string]client.Outage // Finished outages, and those that archiveEarly has stored.

	hasUnsavedOutages bool
}

// New returns a Store with no points.
func New(opts Options) *Store {
	past := make(map[string]client.Outage)
	maps.Copy(past, opts.PastOutages)
	return &Store{
		Options:     opts,
		latest:      latest.New[*registry.Snapshot](),
		series:      make(map[string]*serviceSeries),
		lastPointAt: time.Now(),
		coverage:    coverage{since: time.Now()},
		peers:       make(map[uuid.UUID]*peerState),
		pastOutages: past,
	}
}

// Update passes a new Snapshot to Run. It never blocks.
func (store *Store) Update(snap *registry.Snapshot) { store.latest.Put(snap) }

// Run observes Snapshots and adds points until ctx is done. Points are aligned to the wall clock, so servers with
// synchronized clocks add them at the same time.
func (store *Store) Run(ctx context.Context) {
	next := time.NewTimer(untilNext(time.Now()))
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-store.latest:
			if snap.Knowledge.HasSettled() {
				store.Observe(snap, time.Now())
			}
		case <-next.C:
			store.AddPoint(ctx)
			next.Reset(untilNext(time.Now()))
		}
	}
}

func untilNext(now time.Time) time.Duration {
	return now.Truncate(Interval).Add(Interval).Sub(now.Round(0))
}

// Observe records the states of the services that have changed. Run calls Observe and AddPoint, and they must not be
// called concurrently.
func (store *Store) Observe(snap *registry.Snapshot, now time.Time) {
	store.mu.Lock()
	defer store.mu.Unlock()
	var was []*registry.Service
	first := store.snap == nil
	if first {
		store.coverage.since = now
	} else {
		was = store.snap.Services
	}
	store.snap = snap
	registry.ForEachChange(was, snap.Services, func(a, b *registry.Service) {
		switch {
		case b == nil:
			// The service is being removed, so its outage ends. Retiring a working service is not an outage.
			series := store.series[a.Name]
			if o := series.outage; o != nil && (!o.mayBeRetirement || series.state == Down) {
				store.archiveOutage(o, series.state, now, now)
			}
			delete(store.series, a.Name)
			return
		case a == nil:
			// A service in the first Snapshot is assumed to have been served before this server started, so that an
			// outage that is already under way gets recorded.
			store.series[b.Name] = &serviceSeries{everServed: first}
		}
		series := store.series[b.Name]
		state := AvailabilityOf(*b, now).State
		if o := series.outage; o != nil && o.isUnrelatedTo(state) {
			store.archiveOutage(o, series.state, o.lastBad, now)
			series.outage = nil
		}
		series.setState(state)
		if hasRecovered := series.trackEmpty(*b, store.lastIndex, now); hasRecovered {
			store.archiveEarly(series, now)
		}
	})
	store.saveOutages(now)
}

// AddPoint completes the current point with the requests that the clients of all servers have reported.
func (store *Store) AddPoint(ctx context.Context) {
	var callers map[string]client.Callers
	if store.TakeCallers != nil {
		callers = store.TakeCallers(time.Now()) // This comes first, so that a slow peer does not stretch the interval.
	}
	var hanging map[string]time.Time
	if store.Hanging != nil {
		hanging = store.Hanging()
	}
	if source := store.closePoint(store.queryPeers(ctx), callers, hanging, time.Now()); source != nil {
		store.backfill(ctx, source)
	}
}

// closePoint completes the current point. It returns a server to backfill from, or nil.
func (store *Store) closePoint(
	replies []peerReply,
	callers map[string]client.Callers,
	hanging map[string]time.Time,
	now time.Time,
) *fleet.Member {
	store.mu.Lock()
	defer store.mu.Unlock()
	// Normally one interval has passed. After a pause of the process, one point is added for each missed interval.
	began, points := store.lastPointAt, min(max(1, int((now.Sub(store.lastPointAt)+Interval/2)/Interval)), Points)
	store.lastPointAt = now
	if store.snap == nil {
		return nil
	}
	store.takeLocalRequests()
	store.addPeerCounts(replies)
	for _, s := range store.snap.Services {
		series := store.series[s.Name]
		if len(s.Departed) > 0 { // Dead endpoints stop counting as missing as time passes.
			series.state = AvailabilityOf(*s, now).State
		}
		view := callerView{hasErrors: callers[s.Name].ServerErrors > 0, hangingSince: hanging[s.Name]}
		if o := series.updateOutage(*s, view, store.MaxFailed, store.lastIndex, began, now); o != nil {
			store.archiveOutage(o, series.state, o.lastBad, now)
		} else if o := series.outage; o != nil && o.lastBad.Before(now) {
			store.archiveEarly(series, now)
		}
		series.addCallerPoints(callers[s.Name], store.lastIndex, points)
		series.closePoints(store.lastIndex, points)
	}
	store.saveOutages(now)
	store.coverage.addPoints(store.lastIndex, points, began, now)
	store.lastIndex, store.localPoints, store.knownPoints = (store.lastIndex+points)%Points,
		min(store.localPoints+points, Points), min(store.knownPoints+points, Points)
	return store.backfillSource(replies)
}

// takeLocalRequests takes the requests that this server's clients have reported since the last call, and adds them to
// the current point. The caller must hold mu.
func (store *Store) takeLocalRequests() {
	for name, n := range store.TakeRequests() {
		if series := store.series[name]; series != nil {
			series.localTotal, series.pending = series.localTotal.Plus(n), series.pending.Plus(n)
		}
	}
}

// Series is up to an hour of one service's points, oldest first.
type Series struct {
	Done, Failed []uint32 // Completed requests, and the failed ones among them. Nil if there were none.
	Bar          string   // The states of the last half hour, with one letter per 30 seconds.

	Callers []CallerPoint // Nil if no Envoy has reported a request.
}

// Latest returns the requests in the latest point.
func (s Series) Latest() (n loadstats.Requests) {
	if len(s.Done) > 0 {
		n.Done = uint64(s.Done[len(s.Done)-1])
	}
	if len(s.Failed) > 0 {
		n.Failed = uint64(s.Failed[len(s.Failed)-1])
	}
	return n
}

// Read returns the given number of recent points for each service, and when the last point ended.
func (store *Store) Read(points int, services []string) (at time.Time, list []Series) {
	store.mu.Lock()
	defer store.mu.Unlock()
	list = slices.Repeat([]Series{{Bar: strings.Repeat(stateLetters[:1], barLength)}}, len(services))
	for i, name := range services {
		if series := store.series[name]; series != nil {
			list[i] = Series{
				Done:    latestPoints(series.done, store.lastIndex, points),
				Failed:  latestPoints(series.failed, store.lastIndex, points),
				Bar:     series.statusBar(store.lastIndex),
				Callers: latestPoints(series.callers, store.lastIndex, points),
			}
			if list[i].Done != nil && list[i].Failed == nil {
				list[i].Failed = make([]uint32, points)
			}
		}
	}
	return store.lastPointAt, list
}
