package resources

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// PublisherOptions configure a publisher.
type PublisherOptions struct {
	Logger   *slog.Logger
	Cache    *Cache
	Ledger   *ledger.Ledger
	Subsets  [][]string // tags by which requests choose endpoints
	Aperture int        // how many endpoints of a service a client has, unless an operator says otherwise; 0 for all

	// Farewell is for how long an endpoint that leaves is served as unhealthy at most; 0 for
	// not at all.
	Farewell time.Duration
}

// Publisher puts what Snapshots change into the cache. Its methods may be called from any
// goroutine, but for Update.
type Publisher struct {
	PublisherOptions
	keys assignment.Keys // of Subsets
	tags []string        // likewise

	notifying sync.WaitGroup // close waits for it

	departing atomic.Bool // some endpoint is leaving
	looking   atomic.Bool // look is about to be called

	mu       sync.Mutex // guards what follows; taken before any other lock
	settled  bool
	ready    bool                // clients may be given what is in the latest snapshot
	services map[string]*serving // by name
	leaving  map[string]*serving // those of them with a leaving endpoint
	timer    *time.Timer         // for endpoints whose departure is not acknowledged; nil before the first
	closed   bool
}

func NewPublisher(opts PublisherOptions) *Publisher {
	p := &Publisher{
		PublisherOptions: opts,
		keys:             assignment.KeysOf(opts.Subsets),
		tags:             slices.Compact(slices.Sorted(slices.Values(slices.Concat(opts.Subsets...)))),
		services:         make(map[string]*serving),
		leaving:          make(map[string]*serving),
	}
	p.Cache.compared = p.ReleaseSoon
	return p
}

// Update makes snap current, and notifies the streams that it concerns. It waits for no
// client.
func (p *Publisher) Update(snap *registry.Snapshot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.Cache.know(snap, now)
	touched := p.take(snap, now)
	p.settled, p.ready = snap.Settled, snap.Ready()
	p.publish(touched)
	p.release(now) // at once where no client has asked for it
}

// take stores a snapshot, and returns the services that it changes.
func (p *Publisher) take(snap *registry.Snapshot, now time.Time) (touched []*serving) {
	farewell := p.Farewell
	if !p.settled { // no client has received any endpoint
		farewell = 0
	}
	for _, sv := range p.services {
		sv.known = false
	}
	for _, service := range snap.Services {
		if sv := p.want(service, now, farewell); sv != nil {
			touched = append(touched, sv)
		}
	}
	stays := func(id uuid.UUID) bool { return finishes(snap, id) }
	for _, sv := range p.services {
		if !sv.known {
			sv.settings.Dropped = 0
			sv.want(nil, now, farewell)
			touched = append(touched, sv)
		}
		sv.stay(stays, now, farewell)
	}
	return touched
}

// finishes reports whether a member drains the endpoint of another program, which it ends once no
// request is in flight. Envoy reports only requests to endpoints that it has.
func finishes(snap *registry.Snapshot, id uuid.UUID) bool {
	m, known := snap.Member(id)
	return known && m.Probe.OnBehalf && m.Liveness == fleet.Alive && m.Endpoint.Health == fleet.Draining
}

// want stores a service of a snapshot; nil if it has not changed. The service is checked
// again here, wherever it comes from: what Envoy would reject is left out and logged.
func (p *Publisher) want(service registry.Service, now time.Time, farewell time.Duration) *serving {
	sv := p.services[service.Name]
	fresh := sv == nil
	if fresh {
		if err := fleet.CheckService(service.Name); err != nil {
			p.Logger.Error("service left out: Envoy would reject it", "err", err)
			return nil
		}
		sv = &serving{name: service.Name}
		p.services[service.Name] = sv
	}
	sv.known = true
	settings := p.settings(service)
	same := !fresh && sv.settings.Equal(settings)
	if !same {
		sv.settings = settings
	}
	if same && (service.Same(sv.offered) || sv.bad == "" && assignment.ServesSame(service, sv.wanted)) {
		return nil
	}
	sv.offered = service
	endpoints, bad := assignment.ValidEndpoints(service, sv.wanted)
	p.leftOut(sv, bad)
	if same && assignment.SameEndpoints(endpoints, sv.wanted) {
		return nil
	}
	sv.want(endpoints, now, farewell)
	if !fresh && !same { // what waits for an endpoint's share waits for this
		sv.hurries = true
		for _, h := range endpoints {
			sv.moved = append(sv.moved, h.Addr)
		}
	}
	return sv
}

// settings returns those of the assignment of a service.
func (p *Publisher) settings(service registry.Service) assignment.Settings {
	s := assignment.Settings{Near: service.Near, Keys: p.keys, Dropped: service.Dropped(), Unreached: assignment.UnreachedOf(service)}
	if size := service.PartSize(len(service.Endpoints), p.Aperture); size > 0 {
		s.Aperture = &assignment.Aperture{Size: size, Tags: p.tags}
		if service.Split != nil {
			s.Aperture.Split = service.Split.By.Split
		}
	}
	return s
}

// leftOut logs which endpoints of a service are left out, when that has changed.
func (p *Publisher) leftOut(sv *serving, bad error) {
	was := sv.bad
	if sv.bad = ""; bad != nil {
		sv.bad = bad.Error()
	}
	if bad != nil && sv.bad != was {
		p.Logger.Error("endpoints left out of the assignment: Envoy would reject it with them", "service", sv.name, "err", bad)
	}
}

// publish makes current what has changed of these services. The caller holds mu.
func (p *Publisher) publish(touched []*serving) {
	var changed []*resource
	var gone []string
	next := p.Cache.Seq() + 1
	for _, sv := range touched {
		sv.announced(next)
		if r := sv.build(); r != sv.current {
			sv.current = r
			changed = append(changed, r)
		}
		if len(sv.leaving) > 0 {
			p.leaving[sv.name] = sv
			continue
		}
		delete(p.leaving, sv.name)
		if !sv.known && len(sv.gone) == 0 {
			delete(p.services, sv.name)
			gone = append(gone, sv.name)
		}
	}
	p.departing.Store(len(p.leaving) > 0) // first: the push may be acknowledged before update returns
	seq, notified := p.Cache.update(p.ready, changed, gone)
	p.notify(notified)
	if len(touched) == 0 {
		return
	}
	published := make([]ledger.Publication, len(touched))
	for i, sv := range touched {
		_, kept := p.services[sv.name]
		published[i] = ledger.Publication{Service: sv.name, Changes: sv.changes(), Gone: !kept}
	}
	p.Ledger.RecordPush(seq, published)
}

// notify notifies streams that there is something to collect, on a goroutine of its own:
// the registry's waits for no stream. The caller holds mu.
func (p *Publisher) notify(streams []*Watcher) {
	if len(streams) > 0 && !p.closed {
		p.notifying.Go(func() { p.Cache.notify(streams) })
	}
}

// Preview returns the version that a service's assignment would have, and how many clients
// would receive it: none where they have it already. Without clients of the service there is
// no version either, since nothing is encoded for them.
func (p *Publisher) Preview(service registry.Service) (version string, clients int) {
	if clients = p.Ledger.Subscribers(service.Name); clients == 0 {
		return "", 0
	}
	endpoints, _ := assignment.ValidEndpoints(service, nil) // what is left out is logged once it is real
	current := p.Cache.gathered([]string{service.Name}).resources[0].Assignment
	next := assignment.New(service.Name, assignment.WrapEndpoints(endpoints), current)
	next.Settings = p.settings(service)
	if next.Equal(current) {
		return current.Version(), 0
	}
	return next.Version(), clients
}
