// Package timeseries keeps the last hour of each service: how many requests ended and failed, and how many of its endpoints
// served, a point each ten seconds. Clients report to one EDS server each, so the servers tell each other what they
// counted, and all have the figures of the whole pool. After a restart a server takes the hour from another one.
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

// Options are the parts that Figures need.
type Options struct {
	Take    func() map[string]loadstats.Requests // what this server's clients have reported since the last call, by service
	Servers func() []*fleet.Member               // the other EDS servers that run
	Ask     func(ctx context.Context, server *fleet.Member, question []byte) ([]byte, error)

	MaxFailed float64                        // the share of a service's requests from which there is an outage
	Past      map[string]client.Outage       // from before a restart
	Keep      func(map[string]client.Outage) // called with all that are over, after each; must not block
}

// Figures are those of all services. Update has one caller, Run one owner; any goroutine may call the other methods.
type Figures struct {
	Options
	latest latest.Value[*registry.Snapshot]

	mu    sync.Mutex
	snap  *registry.Snapshot // followed last; nil until one has settled
	rows  map[string]*row    // of its services
	last  int                // place of the latest point
	at    time.Time          // when that ended
	made  int                // points that this server has made
	known int                // these, and those that it has received
	heard map[uuid.UUID]*counted
	past  map[string]client.Outage // that are over; never changed
}

// New returns Figures without a point.
func New(opts Options) *Figures {
	past := make(map[string]client.Outage)
	maps.Copy(past, opts.Past)
	return &Figures{
		Options: opts, latest: latest.New[*registry.Snapshot](),
		rows: make(map[string]*row), at: time.Now(), heard: make(map[uuid.UUID]*counted), past: past,
	}
}

// Update hands over a Snapshot. It never blocks.
func (f *Figures) Update(snap *registry.Snapshot) { f.latest.Put(snap) }

// Run follows Snapshots and makes points until ctx ends. Servers whose clocks are right make them at the same time.
func (f *Figures) Run(ctx context.Context) {
	next := time.NewTimer(untilNext(time.Now()))
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-f.latest:
			if snap.Settled {
				f.Follow(snap, time.Now())
			}
		case <-next.C:
			f.Point(ctx)
			next.Reset(untilNext(time.Now()))
		}
	}
}

func untilNext(now time.Time) time.Duration { return now.Truncate(Every).Add(Every).Sub(now.Round(0)) }

// Follow notes the states of services that have changed. Run calls it, and Point; without Run they have one caller at a time.
func (f *Figures) Follow(snap *registry.Snapshot, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var was []registry.Service
	first := f.snap == nil
	if !first {
		was = f.snap.Services
	}
	f.snap = snap
	registry.ForEachChange(was, snap.Services, func(a, b *registry.Service) {
		switch {
		case b == nil:
			if r := f.rows[a.Name]; r.outage != nil && r.state == Down { // it is forgotten
				f.keep(r.outage, now, now)
			}
			delete(f.rows, a.Name)
			return
		case a == nil:
			f.rows[b.Name] = &row{served: first}
		}
		r := f.rows[b.Name]
		r.see(StandingOf(*b, now).State)
		r.notice(*b, f.last, now)
	})
}

// Point ends a point, with what the clients of all servers have reported.
func (f *Figures) Point(ctx context.Context) {
	if ahead := f.end(f.askAll(ctx), time.Now()); ahead != nil {
		f.recall(ctx, ahead)
	}
}

// end ends a point, and returns a server that may have more of them; nil if none does.
func (f *Figures) end(answers []reply, now time.Time) *fleet.Member {
	f.mu.Lock()
	defer f.mu.Unlock()
	began, points := f.at, min(max(1, int((now.Sub(f.at)+Every/2)/Every)), Points)
	f.at = now
	if f.snap == nil {
		return nil
	}
	f.collect()
	f.hear(answers)
	for _, s := range f.snap.Services {
		r := f.rows[s.Name]
		if len(s.Departed) > 0 { // endpoints that died are missed for a while only
			r.state = StandingOf(s, now).State
		}
		if o := r.watch(s, f.MaxFailed, f.last, began, now); o != nil {
			f.keep(o, o.bad, now)
		}
		r.end(f.last, points)
	}
	f.last, f.made, f.known = (f.last+points)%Points, min(f.made+points, Points), min(f.known+points, Points)
	return f.ahead(answers)
}

// collect takes what this server's clients have reported. The caller holds mu.
func (f *Figures) collect() {
	for name, n := range f.Take() {
		if r := f.rows[name]; r != nil {
			r.own, r.fresh = r.own.Plus(n), r.fresh.Plus(n)
		}
	}
}

// Series is the last hour of a service, or a part of it, the latest point last.
type Series struct {
	Done, Failed []uint32 // requests that ended, and those of them that failed; nil without any
	Bar          string   // half an hour: a letter for 30 s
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

// Read returns so many of the latest points of each of these services, and when the last one ended.
func (f *Figures) Read(points int, services []string) (at time.Time, list []Series) {
	f.mu.Lock()
	defer f.mu.Unlock()
	list = slices.Repeat([]Series{{Bar: strings.Repeat(letters[:1], inBar)}}, len(services))
	for i, name := range services {
		if r := f.rows[name]; r != nil {
			list[i] = Series{latestOf(r.done, f.last, points), latestOf(r.failed, f.last, points), r.bar(f.last)}
			if list[i].Done != nil && list[i].Failed == nil {
				list[i].Failed = make([]uint32, points)
			}
		}
	}
	return f.at, list
}
