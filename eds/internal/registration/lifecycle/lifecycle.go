// Package lifecycle connects registered endpoints with the registry's decisions about them. The HTTP API, Consul's API
// and the agent server use it to tell an application whether its endpoint is served, and to wait for a drain. It also
// ends the registrations of endpoints that are dead or have been unreachable for a long time.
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
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/connlimit"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// DefaultMaxHeld is the default limit on the requests that applications keep open.
const DefaultMaxHeld = 4096

const (
	// Changes are coalesced for this long before the watches are notified again.
	together      = 5 * time.Millisecond
	decidedWithin = time.Second // How long to wait for the registry to decide about a new endpoint.
	forgetEvery   = time.Minute
)

// Store is the part of regstore.Store that a Tracker uses.
type Store interface {
	MarkRefused(endpoint probe.Key)
	MarkLost(endpoint probe.Key)
	MarkLeft(endpoint probe.Key)
	SetLiveServers(alive map[uuid.UUID]bool)
	Status(endpoint probe.Key) (stands, held bool)
	IsActive(service string, addr netip.AddrPort) bool
	ChangedAt(endpoint probe.Key) (changed time.Time, known bool)
	Hold(endpoint probe.Key) (release func())
	Deregister(service string, addr netip.AddrPort, by string) (was regstore.Registration, known bool, err error)
}

// Options are the dependencies of a Tracker.
type Options struct {
	Store     Store
	Standings func(service string) ledger.ServiceAcks
	// Signaled when clients have acknowledged an update.
	Acked   <-chan struct{}
	Accepts func(ctx context.Context, addr netip.AddrPort) bool // Reports whether addr accepts a connection.
	Check   func(endpoint probe.Key)                            // Requests an immediate health check.
	// Limits the requests that applications keep open.
	Places *connlimit.Places
	Home   netip.Addr // This server's gossip IP address.
	// Queries the drain status at the other EDS servers.
	Others func(ctx context.Context, endpoint probe.Key) Gone
	Note   func(override.Done) error // Writes an entry to the audit log.
	// How long an endpoint may be unreachable before its registration ends.
	Forget time.Duration
	Logger *slog.Logger
}

// Tracker tracks the status of registered endpoints, using the registry's Snapshots and the clients' acknowledgements.
type Follower struct {
	Options
	latest  latest.Value[*registry.Snapshot]
	unnoted chan entry
	writing atomic.Pointer[time.Time] // When the current audit write started, or nil if there is none.

	mu       sync.Mutex // Guards the fields below.
	snap     *registry.Snapshot
	watching map[*Watch]bool
	receipts map[uuid.UUID]fleet.Receipt // The latest receipt of each draining endpoint.
	next     chan struct{}               // Closed and replaced whenever a receipt arrives.
	unready  map[netip.AddrPort]status.UnreadyEndpoint

	closed chan struct{} // Closed when the server shuts down.
	close  sync.Once
}

// EndpointStatus is the registry's decision about an endpoint, and how many clients have acknowledged it.
type Standing struct {
	Decided bool // The registry has processed the registration.
	Served  bool
	Cause   string // Why the endpoint is not served.
	Acked   client.Acked
}

// Watch is a subscription to the status of one endpoint.
type Watch struct {
	latest.Value[Standing] // Receives the status whenever it changes.

	follower *Follower
	service  string
	key      probe.Key
	last     Standing
}

// New returns a Tracker. It does nothing until Run is called.
func New(opts Options) *Follower {
	return &Follower{
		Options: opts, latest: latest.New[*registry.Snapshot](), unnoted: make(chan entry, maxUnnoted), snap: &registry.Snapshot{},
		watching: make(map[*Watch]bool), receipts: make(map[uuid.UUID]fleet.Receipt), next: make(chan struct{}), closed: make(chan struct{}),
		unready: make(map[netip.AddrPort]status.UnreadyEndpoint),
	}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (f *Follower) Update(snap *registry.Snapshot) { f.latest.Put(snap) }

// Watch subscribes to the status of an endpoint. If the registry has already decided, the status is available at once.
// The caller must close the Watch.
func (f *Follower) Watch(service string, key probe.Key) *Watch {
	w := &Watch{Value: latest.New[Standing](), follower: f, service: service, key: key}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watching[w] = true
	f.tell(w, f.Standings(service))
	return w
}

// WaitDecided waits for the registry's decision about the endpoint. It gives up after decisionTimeout or when ctx is
// done.
func (w *Watch) Decided(ctx context.Context) (said Standing) {
	end := time.NewTimer(decidedWithin)
	defer end.Stop()
	for !said.Decided {
		select {
		case said = <-w.Value:
		case <-end.C:
			return said
		case <-ctx.Done():
			return said
		}
	}
	return said
}

// Close cancels the subscription.
func (w *Watch) Close() {
	w.follower.mu.Lock()
	defer w.follower.mu.Unlock()
	delete(w.follower.watching, w)
}

// Hold records that an endpoint's application keeps a request open until release is called. Releasing triggers a health
// check, because the process may have exited. ok is false if too many requests are open.
func (f *Follower) Hold(party netip.Addr, endpoint probe.Key) (release func(), ok bool) {
	if !f.Places.Take(party) {
		return nil, false
	}
	let := f.Store.Hold(endpoint)
	return func() {
		let()
		f.Places.Give(party)
		f.Check(endpoint)
	}, true
}

// Close ends the requests that applications keep open, so that they move to another EDS server.
func (f *Follower) Close() { f.close.Do(func() { close(f.closed) }) }

// Closed returns a channel that Close closes.
func (f *Follower) Closed() <-chan struct{} { return f.closed }

// Run processes Snapshots and acknowledgements until ctx is done.
func (f *Follower) Run(ctx context.Context) {
	var auditing sync.WaitGroup
	defer auditing.Wait()
	auditing.Go(func() { f.audit(ctx) })
	servers := map[uuid.UUID]bool{}
	tick := time.NewTicker(forgetEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.Acked:
		case now := <-tick.C:
			f.forget(now)
		case snap := <-f.latest:
			if now := serversOf(snap); !maps.Equal(now, servers) {
				servers = now
				f.Store.SetLiveServers(now)
			}
			f.refuse(snap)
		}
		f.tellAll()
		select {
		case <-time.After(together):
		case <-ctx.Done():
		}
	}
}

// applySnapshot stores snap and ends the registrations of the endpoints that it shows as dead.
func (f *Follower) refuse(snap *registry.Snapshot) {
	f.mu.Lock()
	before := f.snap
	f.snap = snap
	f.tidy()
	f.mu.Unlock()
	registry.ForEachChange(before.Services, snap.Services, func(_, now *registry.Service) {
		if now == nil {
			return
		}
		for h := range now.Each() {
			if h.State == registry.StateDead {
				f.Store.MarkRefused(probe.Key{ID: h.ID, Addr: h.Addr})
			}
		}
	})
}

// markLostEndpoints ends the registrations of endpoints that have been unreachable for LostAfter, which is also how
// long the gossip pool remembers a dead member. Otherwise they would accumulate, and each one costs health checks.
func (f *Follower) forget(now time.Time) {
	f.mu.Lock()
	snap := f.snap
	f.forgetUnready(now)
	f.mu.Unlock()
	if !snap.Ready() || snap.Isolated {
		return
	}
	for _, s := range snap.Services {
		for h := range s.Each() {
			if h.State == registry.StateSilent && !h.Served && now.Sub(h.Since) >= f.Forget {
				f.Store.MarkLost(probe.Key{ID: h.ID, Addr: h.Addr})
			}
		}
	}
}

func serversOf(snap *registry.Snapshot) map[uuid.UUID]bool {
	alive := make(map[uuid.UUID]bool)
	for _, m := range snap.Members {
		if m.Role == fleet.RoleEDS && m.Liveness == fleet.Alive && m.Quarantine == "" {
			alive[m.ID] = true
		}
	}
	return alive
}

// notifyAll updates every Watch.
func (f *Follower) tellAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := make(map[string]ledger.ServiceAcks)
	for w := range f.watching {
		st, ok := known[w.service]
		if !ok {
			st = f.Standings(w.service)
			known[w.service] = st
		}
		f.tell(w, st)
	}
}

// notify sends w its endpoint's status if that has changed. It sends nothing until the registry has seen the current
// version of the registration. The caller holds mu.
func (f *Follower) tell(w *Watch, standings ledger.ServiceAcks) {
	m, seen := f.snap.Member(w.key.ID)
	if changed, known := f.Store.ChangedAt(w.key); !w.last.Decided && known && !(seen && m.Since.Equal(changed)) {
		return
	}
	now := Standing{Decided: true, Cause: "its address is registered for another program"}
	if seen {
		at := standings.At(w.key.Addr)
		now = Standing{Decided: true, Served: f.snap.Serves(m), Acked: client.Acked{Have: at.Have, Of: at.Of}}
		if !now.Served {
			now.Cause = f.snap.WhyNotServed(m)
		}
	}
	if now != w.last {
		w.last = now
		w.Put(now)
	}
}
