// Package lifecycle stands between the endpoints that programs register by a request and what the registry decides about
// them: it tells programs what becomes of their endpoint, and ends the registration of one whose port refuses.
//
// A port that a firewall closes to one EDS server stays in service if another one reaches it, or if the only one has a held
// request of the program. Programs are told to renew each 10 s, and up to each minute where there are thousands.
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

// DefaultMaxHeld is how many requests programs may keep open unless Options say otherwise.
const DefaultMaxHeld = 4096

const (
	together      = 5 * time.Millisecond // for which changes are collected before all programs are told
	decidedWithin = time.Second          // for the registry to know an endpoint that is new
	forgetEvery   = time.Minute
)

// Store has the registrations.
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

// Options are the dependencies of a Follower.
type Options struct {
	Store     Store
	Standings func(service string) ledger.ServiceAcks
	Acked     <-chan struct{}                                     // receives after clients have acknowledged something
	Accepts   func(ctx context.Context, addr netip.AddrPort) bool // whether a port takes a connection
	Check     func(endpoint probe.Key)                            // has the endpoint looked at now
	Places    *connlimit.Places                                   // for requests that programs keep open
	Home      netip.Addr                                          // where this server gossips
	Others    func(ctx context.Context, endpoint probe.Key) Gone  // how far the clients of other EDS servers are
	Note      func(override.Done) error                           // adds to the audit
	Forget    time.Duration                                       // for how long an endpoint is known that is silent
	Logger    *slog.Logger
}

// Follower follows Snapshots, and what clients acknowledge of them.
type Follower struct {
	Options
	latest  latest.Value[*registry.Snapshot]
	unnoted chan entry
	writing atomic.Pointer[time.Time] // since when one of them is written; nil: none is

	mu       sync.Mutex // guards the fields below
	snap     *registry.Snapshot
	watching map[*Watch]bool
	receipts map[uuid.UUID]fleet.Receipt // of endpoints that leave
	next     chan struct{}               // closed when one has another receipt
	unready  map[netip.AddrPort]status.UnreadyEndpoint

	closed chan struct{} // the server stops
	close  sync.Once
}

// Standing is what has become of an endpoint.
type Standing struct {
	Decided bool // the registry knows it
	Served  bool
	Cause   string // why not, in words
	Acked   client.Acked
}

// Watch is of one endpoint.
type Watch struct {
	latest.Value[Standing] // receives what is new

	follower *Follower
	service  string
	key      probe.Key
	last     Standing
}

// New returns a Follower that has seen no Snapshot.
func New(opts Options) *Follower {
	return &Follower{
		Options: opts, latest: latest.New[*registry.Snapshot](), unnoted: make(chan entry, maxUnnoted), snap: &registry.Snapshot{},
		watching: make(map[*Watch]bool), receipts: make(map[uuid.UUID]fleet.Receipt), next: make(chan struct{}), closed: make(chan struct{}),
		unready: make(map[netip.AddrPort]status.UnreadyEndpoint),
	}
}

// Update hands over a Snapshot. It never blocks; only the loop may call it.
func (f *Follower) Update(snap *registry.Snapshot) { f.latest.Put(snap) }

// Watch returns a Watch, which receives at once if the endpoint is known. It is to be closed.
func (f *Follower) Watch(service string, key probe.Key) *Watch {
	w := &Watch{Value: latest.New[Standing](), follower: f, service: service, key: key}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watching[w] = true
	f.tell(w, f.Standings(service))
	return w
}

// Decided returns what becomes of the endpoint, once the registry has decided.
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

// Close ends w.
func (w *Watch) Close() {
	w.follower.mu.Lock()
	defer w.follower.mu.Unlock()
	delete(w.follower.watching, w)
}

// Hold notes that the program of an endpoint keeps a request open, until release is called: its port is looked at then. There
// is no place for it if ok is false.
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

// Close ends the requests that programs keep open: they find another EDS server.
func (f *Follower) Close() { f.close.Do(func() { close(f.closed) }) }

// Closed is closed by Close.
func (f *Follower) Closed() <-chan struct{} { return f.closed }

// Run follows until ctx ends.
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

// refuse ends the registrations of processes whose ports refuse, and keeps snap.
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

// forget ends the registrations of endpoints that have been silent for as long as the pool remembers a member that has died: there
// would be ever more of them, and each is looked at.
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

// tellAll tells each Watch what is new.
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

// tell tells w what is new, from when on the registry has decided about the registration as it is. The caller holds mu.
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
