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

// PublisherOptions configures a Publisher.
type PublisherOptions struct {
	Logger  *slog.Logger
	Cache   *Cache
	Ledger  *ledger.Ledger
	Subsets [][]string // Subsets lists the sets of tags on which requests can select endpoints.
	// Aperture is the default number of endpoints per service that a client receives, or 0 for all.
	Aperture int

	// DepartureTimeout is the longest time for which a leaving endpoint is served as unhealthy before it is removed.
	// Zero removes it immediately.
	Farewell time.Duration
}

// Publisher applies the changes in each Snapshot to the Cache, and records them in the ledger. Update must be called
// from one goroutine. The other methods are safe for concurrent use.
type Publisher struct {
	PublisherOptions
	keys assignment.Keys // The built-in fields among Subsets.
	tags []string        // The distinct tags in Subsets.

	notifying sync.WaitGroup // Tracks the notification goroutines, which Close waits for.

	departing atomic.Bool // True while any endpoint is leaving.
	looking   atomic.Bool // True while a call to checkDepartures is pending.

	mu       sync.Mutex // Guards the fields below. It must be locked before any other mutex.
	settled  bool
	ready    bool                // True if the latest snapshot may be sent to clients.
	services map[string]*serving // Keyed by name.
	leaving  map[string]*serving // The services that have a leaving endpoint.
	timer    *time.Timer         // Fires when an unacknowledged departure times out. Nil until the first departure.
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

// Update publishes snap and notifies the affected streams. It does not wait for any client.
func (p *Publisher) Update(snap *registry.Snapshot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.Cache.know(snap, now)
	touched := p.take(snap, now)
	p.settled, p.ready = snap.Settled, snap.Ready()
	p.publish(touched)
	p.release(now) // Endpoints of a service without subscribers are removed immediately.
}

// applySnapshot updates the state of every service, and returns the services that changed.
func (p *Publisher) take(snap *registry.Snapshot, now time.Time) (touched []*serving) {
	farewell := p.Farewell
	if !p.settled { // No client has received any endpoints yet, so removals need only one step.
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

// isDrainingApplication reports whether a member is draining the endpoint of another process, which it will stop once
// no request is in flight. Such an endpoint has to linger in the assignment, because Envoy reports requests only for
// endpoints that it has.
func finishes(snap *registry.Snapshot, id uuid.UUID) bool {
	m, known := snap.Member(id)
	return known && m.Probe.OnBehalf && m.Liveness == fleet.Alive && m.Endpoint.Health == fleet.Draining
}

// applyService updates the state of one service, and returns nil if nothing changed. It validates the service again
// regardless of its source, and omits and logs anything that Envoy would reject.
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
	// New settings change each endpoint's share of the traffic, so callers that wait for an endpoint must wait for this
	// push.
	if !fresh && !same {
		sv.hurries = true
		for _, h := range endpoints {
			sv.moved = append(sv.moved, h.Addr)
		}
	}
	return sv
}

// settings returns the assignment settings for a service.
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

// logInvalidEndpoints logs the endpoints that were omitted from a service, unless they are the same as last time.
func (p *Publisher) leftOut(sv *serving, bad error) {
	was := sv.bad
	if sv.bad = ""; bad != nil {
		sv.bad = bad.Error()
	}
	if bad != nil && sv.bad != was {
		p.Logger.Error("endpoints left out of the assignment: Envoy would reject it with them", "service", sv.name, "err", bad)
	}
}

// publish pushes the changes of the given services to the cache and the ledger. The caller must hold mu.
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
	// Set this first, because a client may acknowledge the push before update returns.
	p.departing.Store(len(p.leaving) > 0)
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

// notify tells streams that there is something to collect. It uses a separate goroutine, so that the registry's
// goroutine never waits for a stream. The caller must hold mu.
func (p *Publisher) notify(streams []*Watcher) {
	if len(streams) > 0 && !p.closed {
		p.notifying.Go(func() { p.Cache.notify(streams) })
	}
}

// Preview returns the version that a service's assignment would have, and the number of clients that would receive it,
// which is 0 if they already have it. If the service has no clients, nothing is encoded and the version is empty.
func (p *Publisher) Preview(service registry.Service) (version string, clients int) {
	if clients = p.Ledger.Subscribers(service.Name); clients == 0 {
		return "", 0
	}
	// Invalid endpoints are logged only when the change is really applied.
	endpoints, _ := assignment.ValidEndpoints(service, nil)
	current := p.Cache.gathered([]string{service.Name}).resources[0].Assignment
	next := assignment.New(service.Name, assignment.WrapEndpoints(endpoints), current)
	next.Settings = p.settings(service)
	if next.Equal(current) {
		return current.Version(), 0
	}
	return next.Version(), clients
}
