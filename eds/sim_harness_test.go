package eds

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/controller/reconcile"
	"github.com/rollcall-fleet/rollcall/eds/internal/decide"
	"github.com/rollcall-fleet/rollcall/eds/internal/decide/admit"
	"github.com/rollcall-fleet/rollcall/eds/internal/decide/outlier"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica/antientropy"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/testutil/memnet"
)

const service = "myservice"

// world is a fleet in virtual time: real gossip and real decision loops on an in-memory network.
type world struct {
	published func(*registry.Snapshot) // Receives each Snapshot of every server.
	t         *testing.T
	net       *memnet.Network
	endpoints *endpoints
	last      uint16
	trust     Trust
}

// simulate runs f in a synctest bubble with a new world.
func simulate(t *testing.T, f func(*testing.T, *world)) {
	t.Helper()
	// The race detector of Go 1.26 crashes in bubbles with many timers on several CPUs.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, published: func(*registry.Snapshot) {}, net: memnet.New(1), endpoints: newEndpoints()}
		t.Cleanup(func() { time.Sleep(time.Minute) }) // Let memberlist's last probes finish.
		f(t, w)
	})
}

func (w *world) addr() netip.AddrPort {
	w.last++
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(w.last >> 8), byte(w.last)}), gossip.DefaultPort)
}

func (w *world) join(m fleet.Member, opts gossip.Options) *gossip.Pool {
	w.t.Helper()
	if !opts.Bind.IsValid() {
		opts.Bind = w.addr()
	}
	if opts.Transport == nil {
		opts.Transport = w.net.Transport(opts.Bind)
	}
	opts.Member, opts.Logger = m, slog.New(slog.DiscardHandler)
	p, err := gossip.Start(opts)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = p.Close() })
	return p
}

// upstream starts a member with an endpoint.
func (w *world) upstream(seed *gossip.Pool) *gossip.Pool {
	bind := w.addr()
	return w.join(w.openEndpoint(bind), gossip.Options{Bind: bind, Seeds: []string{seed.Self().Gossip.String()}})
}

// kill stops an upstream as kill -9 does.
func (w *world) kill(p *gossip.Pool) {
	addr := p.Self().Gossip.Addr()
	w.net.Cut(p.Self().Gossip)
	w.endpoints.set(func() { delete(w.endpoints.ids, addr) })
	_ = p.Close()
}

// drain makes an upstream announce that it is draining.
func (w *world) drain(p *gossip.Pool) {
	w.t.Helper()
	m := p.Self()
	m.Endpoint.Health = fleet.Draining
	if _, err := p.Announce(m); err != nil {
		w.t.Fatal(err)
	}
}

// node is the part of an EDS server that runs in virtual time: the gossip pool and the registry.
type node struct {
	*decide.Loop
	pool     *gossip.Pool
	programs *regstore.Store
	stop     func()

	mu       sync.Mutex
	snapshot []*registry.Snapshot // Every Snapshot since resetHistory.
	readers  []func(*registry.Snapshot)
}

func (w *world) eds(opts gossip.Options, db *bbolt.DB) *node {
	w.t.Helper()
	overrides, err := override.NewStore(db, override.Options{})
	if err != nil {
		w.t.Fatal(err)
	}
	self := fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Started: time.Now(), Version: fleet.FormatVersion}
	mem := checkpoint.NewMembers(db, self.ID, func(string) {}, slog.New(slog.DiscardHandler))
	remembered, err := mem.Load()
	if err != nil {
		w.t.Fatal(err)
	}
	states := checkpoint.NewStates(db, func(string) {}, slog.New(slog.DiscardHandler))
	past, departed, err := states.Load()
	if err != nil {
		w.t.Fatal(err)
	}
	opts.Remembered = gossipAddresses(remembered)
	s := &node{}
	topics := antientropy.NewMux(func(to *fleet.Member, b []byte) error { return s.pool.Share(to, b) })
	sharer := antientropy.Register(topics, antientropy.Overrides, antientropy.Options[override.Override]{Encode: override.Encode, Decode: override.Decode,
		Self: self.ID, Store: overrides, Logger: slog.New(slog.DiscardHandler),
	})
	s.programs, err = regstore.New(regstore.Options{Self: self.ID, DB: db, ListEndedFor: gossip.DefaultForget, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		w.t.Fatal(err)
	}
	registrations := antientropy.Register(topics, antientropy.Registrations, antientropy.Options[regstore.Registration]{Encode: regstore.Encode, Decode: regstore.Decode,
		Self: self.ID, Store: s.programs, Logger: slog.New(slog.DiscardHandler),
	})
	opts.Shared = topics.Receive
	s.pool = w.join(self, opts)
	programs := lifecycle.New(lifecycle.Options{Store: s.programs})
	endings := reconcile.NewOrphans(overrides, slog.New(slog.DiscardHandler))
	claims := reconcile.NewClaims(overrides, slog.New(slog.DiscardHandler))
	prober := probe.New(probe.Options{
		Dial: w.endpoints.dial, Ping: func(ctx context.Context, t probe.Target) bool { return s.pool.Ping(ctx, t.ID, t.Gossip) },
	})
	files := &reload.Watcher{Logger: slog.New(slog.DiscardHandler)}
	admission, err := admit.NewAdmission(admit.AdmissionOptions{
		Fleet: cmp.Or(opts.Fleet, gossip.DefaultFleet), Allow: w.trust.AllowAddresses, OnLoopback: true, MaxServices: w.trust.MaxServices, MaxEndpoints: w.trust.MaxEndpoints,
		ServiceKeys: w.trust.ServiceKeys, Files: files, Challenge: s.pool.VouchPatiently, Known: slices.Concat(remembered, departed), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	s.Loop = decide.New(decide.Options{
		Pool: s.pool, Registrations: s.programs, Overrides: overrides, StoresBehind: sharer.IsBehind, SyncStores: sharer.Resync, Prober: prober, Outliers: outlier.New(outlier.Options{}), Admission: admission, Logger: slog.New(slog.DiscardHandler),
		Registry: registry.Options{Guard: registry.DefaultGuard, GuardHold: registry.DefaultGuardHold, ProbeRound: registry.DefaultProbeRound, PriorStates: past},
		HasSeeds: len(opts.Seeds) > 0, Remembered: remembered, Departed: departed, ForgetAfter: gossip.DefaultForget,
		Store: mem.Update,
		Feed: decide.NewFeed(s.record, w.published, endings.Update, claims.Update, states.Update, programs.Update, func(snap *registry.Snapshot) {
			sharer.SetPeers(roster.Of(self.ID, snap.Members).Running())
			registrations.SetPeers(roster.Of(self.ID, snap.Members).Running())
		}),
	})
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { s.Run(ctx) })
	wg.Go(func() { mem.Run(ctx) })
	wg.Go(func() { states.Run(ctx) })
	wg.Go(func() { overrides.Run(ctx) })
	wg.Go(func() { sharer.Run(ctx) })
	wg.Go(func() { registrations.Run(ctx) })
	wg.Go(func() { s.programs.Run(ctx) })
	wg.Go(func() { programs.Run(ctx) })
	wg.Go(func() { endings.Run(ctx) })
	wg.Go(func() { claims.Run(ctx) })
	wg.Go(func() { admission.Run(ctx) })
	wg.Go(func() { files.Run(ctx) })
	wg.Go(func() { prober.Run(ctx) })
	s.stop = func() {
		cancel()
		wg.Wait()
		_ = s.pool.Close()
	}
	w.t.Cleanup(s.stop)
	return s
}

func (s *node) record(snap *registry.Snapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.snapshot = append(s.snapshot, snap)
	for _, read := range s.readers {
		read(snap)
	}
}

// subscribe passes the latest Snapshot and every later one to read.
func (s *node) subscribe(read func(*registry.Snapshot)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers = append(s.readers, read)
	if len(s.snapshot) > 0 {
		read(s.snapshot[len(s.snapshot)-1])
	}
}

// resetHistory discards the recorded Snapshots.
func (s *node) resetHistory() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.snapshot = nil
}

// minServed returns the smallest number of endpoints served since resetHistory.
func (s *node) minServed() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	least := served(s.Snapshot())
	for _, snap := range s.snapshot {
		least = min(least, served(snap))
	}
	return least
}

// alive counts the members that gossip reports as alive, including the server.
func alive(snap *registry.Snapshot) int {
	n := 0
	for _, m := range snap.Members {
		if m.Liveness == fleet.Alive {
			n++
		}
	}
	return n
}

// served counts the served endpoints of the service.
func served(snap *registry.Snapshot) int {
	svc, _ := snap.Find(service)
	return len(svc.Served())
}

// within waits for a condition, in virtual time.
func (w *world) within(limit time.Duration, what string, ok func() bool) {
	w.t.Helper()
	for start := time.Now(); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > limit {
			w.t.Fatalf("timed out after %s waiting until %s", limit, what)
		}
	}
}

func openTestDB(t *testing.T) *bbolt.DB {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "test.db"), 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// endpoints simulates the serving and the gossip ports of a world, as probes reach them. A port is
// up or down together with its IP address.
type endpoints struct {
	mu             sync.Mutex
	ids            map[netip.Addr]string // The member ID at each address that answers. Other addresses refuse connections.
	unreachable    map[netip.Addr]bool
	proberIsolated bool // Whether all packets to the prober are dropped.
	conns          map[netip.Addr][]net.Conn
}

func newEndpoints() *endpoints {
	return &endpoints{ids: make(map[netip.Addr]string), unreachable: make(map[netip.Addr]bool), conns: make(map[netip.Addr][]net.Conn)}
}

// set changes which addresses answer, and closes the connections of the others.
func (e *endpoints) set(change func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change()
	for addr, conns := range e.conns {
		if e.ids[addr] == "" {
			for _, c := range conns {
				_ = c.Close()
			}
			delete(e.conns, addr)
		}
	}
}

func (e *endpoints) isUnreachable(addr netip.Addr) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.proberIsolated || e.unreachable[addr]
}

// dial connects to an address.
func (e *endpoints) dial(ctx context.Context, _, address string) (net.Conn, error) {
	addr := netip.MustParseAddrPort(address).Addr()
	if e.isUnreachable(addr) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	id := e.ids[addr]
	if id == "" {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	client, server := net.Pipe()
	e.conns[addr] = append(e.conns[addr], server)
	go e.serve(addr, id, server)
	return client, nil
}

// serve answers health checks until the connection closes. It sends nothing while addr is unreachable.
func (e *endpoints) serve(addr netip.Addr, id string, conn net.Conn) {
	defer conn.Close()
	r := bufio.NewReader(conn)
	for {
		if _, err := http.ReadRequest(r); err != nil {
			return
		}
		if e.isUnreachable(addr) {
			continue
		}
		if _, err := fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\n%s: %s\r\nContent-Length: 0\r\n\r\n", fleet.IDHeader, id); err != nil {
			return
		}
	}
}

// openEndpoint opens a simulated endpoint, and returns the member that announces it.
func (w *world) openEndpoint(at netip.AddrPort) fleet.Member {
	id := uuid.New()
	w.endpoints.set(func() { w.endpoints.ids[at.Addr()] = id.String() })
	return fleet.Member{
		ID: id, Role: fleet.RoleUpstream, Started: time.Now(), Version: fleet.FormatVersion, Service: service,
		Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(at.Addr(), 8080), Weight: 1, Health: fleet.Healthy},
		Probe:    fleet.Probe{Kind: fleet.ProbeHTTP, Path: fleet.DefaultHealthPath},
	}
}
