// Package lifecycle connects registered endpoints with the registry's decisions about them. The HTTP API, Consul's API
// and the agent server use it to tell an application whether its endpoint is served, and to wait for a drain. It also
// completes the drains that nobody waits for, and ends the registrations of endpoints that are dead or have been
// unreachable for a long time.
//
// If a firewall blocks an endpoint's port for one EDS server, the endpoint stays in service as long as another server
// reaches it, or the only server has an open request from the application. Applications are told to renew every 10
// seconds, or up to every minute when there are thousands of them.
package lifecycle

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/connlimit"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// DefaultMaxHeld is the default limit on the requests that applications keep open.
const DefaultMaxHeld = 4096

const (
	// Changes are coalesced for this long before the watches are notified again.
	debounceDelay   = 5 * time.Millisecond
	decisionTimeout = time.Second // How long to wait for the registry to decide about a new endpoint.
	sweepInterval   = time.Minute
)

// Store is the part of regstore.Store that a Tracker uses.
type Store interface {
	Observe(endpoint probe.Key, revision uint64, o regstore.Observation) (isOutdated bool)
	SetLiveServers(alive map[uuid.UUID]bool)
	Status(endpoint probe.Key) (active, held bool)
	IsActive(service string, addr netip.AddrPort) bool
	RevisionAt(addr netip.AddrPort) uint64
	Hold(endpoint probe.Key) (release func())
	End(d regstore.Deregistration) (regstore.Registration, regstore.Outcome, error)
	NeedsSighting(addr netip.AddrPort, instance string) bool
	LiveInstances(addr netip.AddrPort) []regstore.LiveInstance
	Drains() []regstore.Registration
	ServiceOf(endpoint probe.Key) string
	Suspects() (endpoints []probe.Key, revision uint64)
}

// Options are the dependencies of a Tracker.
type Options struct {
	Store       Store
	Roster      *roster.Roster
	ServiceAcks func(service string) ledger.ServiceAcks
	// Signaled when clients have acknowledged an update.
	Acked    <-chan struct{}
	Accepts  func(ctx context.Context, addr netip.AddrPort) bool // Reports whether addr accepts a connection.
	CheckNow func(endpoint probe.Key)                            // Requests an immediate health check.
	// Limits the requests that applications keep open.
	HeldSlots *connlimit.Limiter
	LocalAddr netip.Addr // This server's gossip IP address.
	Host      hostos.OS  // Lists the connections of the endpoints on this machine.
	// Asks the other EDS servers to connect to an endpoint.
	AskPeers func(ctx context.Context, endpoint probe.Key) regstore.Observation
	// Asks the other EDS servers which instances at an address are alive.
	FindInstances func(ctx context.Context, addr netip.AddrPort) regstore.Sighting
	Barrier       barrier.Barrier
	// Queries the drain status at another EDS server.
	DrainStatusAt func(ctx context.Context, server *fleet.Member, endpoint probe.Key) (DrainStatus, error)
	// Runs Tracker.WaitClosed at another EDS server.
	WaitClosedAt func(ctx context.Context, server *fleet.Member, addr netip.AddrPort)
	Audit        func(override.AuditEvent) error // Writes an entry to the audit log.
	// How long an endpoint may be unreachable before its registration ends.
	LostAfter time.Duration
	Logger    *slog.Logger
}

// Tracker tracks the status of registered endpoints, using the registry's Snapshots and the clients' acknowledgements.
// A request handler subscribes to one endpoint's status with Watch. In the other direction, the Tracker tells the Store
// which registrations to end because the Snapshots show their endpoints as dead or long unreachable.
type Tracker struct {
	Options
	latest       latest.Value[*registry.Snapshot]
	auditQueue   chan auditEntry
	auditStarted atomic.Pointer[time.Time] // When the current audit write started, or nil if there is none.
	// The services in which the last Snapshot had a dead endpoint whose registration had changed since. Owned by Run.
	outdated []string

	mu      sync.Mutex // Guards the fields below.
	snap    *registry.Snapshot
	watches map[*Watch]bool
	// The latest receipt of each draining endpoint, which says whether this server's clients still use it.
	receipts       map[uuid.UUID]fleet.Receipt
	receiptArrived chan struct{} // Closed and replaced whenever a receipt arrives.
	unready        map[netip.AddrPort]observed.UnreadyEndpoint

	closed    chan struct{} // Closed when the server shuts down.
	closeOnce sync.Once
}

// EndpointStatus is the registry's decision about an endpoint, and how many clients have acknowledged it.
type EndpointStatus struct {
	Decided bool // The registry has processed the registration.
	Served  bool
	Cause   string // Why the endpoint is not served.
	Acked   client.Acked
}

// Watch is a subscription to the status of one endpoint.
type Watch struct {
	latest.Value[EndpointStatus] // Receives the status whenever it changes.

	tracker  *Tracker
	service  string
	key      probe.Key
	revision uint64 // The Store's revision that a Snapshot must include to have the decision.
	last     EndpointStatus
}

// New returns a Tracker. It does nothing until Run is called.
func New(opts Options) *Tracker {
	return &Tracker{
		Options:        opts,
		latest:         latest.New[*registry.Snapshot](),
		auditQueue:     make(chan auditEntry, maxAuditQueue),
		snap:           &registry.Snapshot{},
		watches:        make(map[*Watch]bool),
		receipts:       make(map[uuid.UUID]fleet.Receipt),
		receiptArrived: make(chan struct{}),
		closed:         make(chan struct{}),
		unready:        make(map[netip.AddrPort]observed.UnreadyEndpoint),
	}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (t *Tracker) Update(snap *registry.Snapshot) { t.latest.Put(snap) }

// Watch subscribes to the status of an endpoint. If the registry has already decided, the status is available at once.
// The caller must close the Watch.
func (t *Tracker) Watch(service string, key probe.Key) *Watch {
	w := &Watch{
		Value:    latest.New[EndpointStatus](),
		tracker:  t,
		service:  service,
		key:      key,
		revision: t.Store.RevisionAt(key.Addr),
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watches[w] = true
	t.notify(w, t.ServiceAcks(service))
	return w
}

// WaitDecided waits for the registry's decision about the endpoint. It gives up after decisionTimeout or when ctx is
// done.
func (w *Watch) WaitDecided(ctx context.Context) (result EndpointStatus) {
	end := time.NewTimer(decisionTimeout)
	defer end.Stop()
	for !result.Decided {
		select {
		case result = <-w.Value:
		case <-end.C:
			return result
		case <-ctx.Done():
			return result
		}
	}
	return result
}

// Close cancels the subscription.
func (w *Watch) Close() {
	w.tracker.mu.Lock()
	defer w.tracker.mu.Unlock()
	delete(w.tracker.watches, w)
}

// Hold records that an endpoint's application keeps a request open until release is called. Releasing triggers a health
// check, because the process may have exited. ok is false if too many requests are open. party is the machine against
// whose limit the request counts.
func (t *Tracker) Hold(party netip.Addr, endpoint probe.Key) (release func(), ok bool) {
	if !t.HeldSlots.TryAcquire(party) {
		return nil, false
	}
	releaseStore := t.Store.Hold(endpoint)
	return func() {
		releaseStore()
		t.HeldSlots.Release(party)
		t.CheckNow(endpoint)
	}, true
}

// Close ends the requests that applications keep open, so that they move to another EDS server.
func (t *Tracker) Close() { t.closeOnce.Do(func() { close(t.closed) }) }

// Closed returns a channel that Close closes.
func (t *Tracker) Closed() <-chan struct{} { return t.closed }

// Run processes Snapshots and acknowledgements until ctx is done.
func (t *Tracker) Run(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { t.auditLoop(ctx) })
	background.Go(func() { t.suspectLoop(ctx) })
	background.Go(func() { t.completeDrainsLoop(ctx) })
	servers := map[uuid.UUID]bool{}
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.Acked:
		case now := <-tick.C:
			t.markLostEndpoints(now)
		case snap := <-t.latest:
			if running := idsOf(t.Roster.Servers().Running()); !maps.Equal(running, servers) {
				servers = running
				t.Store.SetLiveServers(running)
			}
			t.applySnapshot(snap)
		}
		t.notifyAll()
		_ = backoff.Sleep(ctx, debounceDelay)
	}
}

// applySnapshot stores snap and ends the registrations of the endpoints that it shows as dead.
func (t *Tracker) applySnapshot(snap *registry.Snapshot) {
	t.mu.Lock()
	before := t.snap
	t.snap = snap
	t.pruneReceipts()
	t.mu.Unlock()
	// A registration may have changed and changed back, which leaves its service the same in both Snapshots.
	repeat := slices.Compact(slices.Sorted(slices.Values(t.outdated)))
	t.outdated = nil
	for _, name := range repeat {
		service, _ := snap.Find(name)
		t.reportDead(service, snap.RegistrationRevision)
	}
	registry.ForEachChange(before.Services, snap.Services, func(_, service *registry.Service) {
		if service != nil {
			t.reportDead(*service, snap.RegistrationRevision)
		}
	})
}

func (t *Tracker) reportDead(service registry.Service, revision uint64) {
	for ep := range service.Each() {
		if ep.State != registry.StateDead {
			continue
		}
		if isOutdated := t.Store.Observe(ep.Key(), revision, regstore.PortRefused); isOutdated {
			t.outdated = append(t.outdated, service.Name)
		}
	}
}

// markLostEndpoints ends the registrations of endpoints that have been unreachable for LostAfter, which is also how
// long the gossip pool remembers a dead member. Otherwise they would accumulate, and each one costs health checks.
func (t *Tracker) markLostEndpoints(now time.Time) {
	t.mu.Lock()
	snap := t.snap
	t.forgetUnready(now)
	t.mu.Unlock()
	// If this server is still starting or is cut off from the fleet, an unreachable endpoint proves nothing.
	if !snap.Knowledge.MayConcludeDeath() {
		return
	}
	for _, s := range snap.Services {
		for h := range s.Each() {
			if h.State == registry.StateSilent && !h.Served && now.Sub(h.Since) >= t.LostAfter {
				t.Store.Observe(h.Key(), snap.RegistrationRevision, regstore.LongUnreachable)
			}
		}
	}
}

func idsOf(servers []*fleet.Member) map[uuid.UUID]bool {
	ids := make(map[uuid.UUID]bool)
	for _, m := range servers {
		ids[m.ID] = true
	}
	return ids
}

// notifyAll updates every Watch.
func (t *Tracker) notifyAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	acksByService := make(map[string]ledger.ServiceAcks)
	for w := range t.watches {
		acks, ok := acksByService[w.service]
		if !ok {
			acks = t.ServiceAcks(w.service)
			acksByService[w.service] = acks
		}
		t.notify(w, acks)
	}
}

// notify sends w its endpoint's status if that has changed. It sends nothing until the registry has seen the version
// of the registration with which w began. The caller holds mu.
func (t *Tracker) notify(w *Watch, acks ledger.ServiceAcks) {
	if t.snap.RegistrationRevision < w.revision {
		return
	}
	m, seen := t.snap.Member(w.key.ID)
	current := EndpointStatus{Decided: true, Cause: "its address is registered for another program"}
	if seen {
		ackStatus := acks.StatusAt(w.key.Addr)
		current = EndpointStatus{
			Decided: true,
			Served:  t.snap.Serves(m),
			Acked:   client.Acked{Have: ackStatus.NumAcked, Of: ackStatus.Total},
		}
		if !current.Served {
			current.Cause = t.snap.WhyNotServed(m)
		}
	}
	if current != w.last {
		w.last = current
		w.Put(current)
	}
}
