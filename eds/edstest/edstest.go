// Package edstest serves the HTTP API of an EDS server with a fixed fleet, for tests of programs
// that use the API. There is no pool, no probe and no waiting.
package edstest

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/api"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers/await"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/certreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/events"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

// Server is the API of an EDS server with given members. The guard of the service "web" is active.
// There is one gossip key, 0123456789abcdef, which it refuses to use or remove.
type Server struct {
	*httptest.Server

	before   atomic.Pointer[func(*http.Request)]
	behind   atomic.Pointer[[]string]
	clients  atomic.Int32 // that acknowledge a write
	registry *fixed
}

// Start returns a Server with these members, which runs until the test ends.
func Start(t testing.TB, members ...*fleet.Member) *Server {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	store, err := override.NewStore(db, override.Options{})
	if err != nil {
		t.Fatal(err)
	}
	logger := slog.New(slog.DiscardHandler)
	clients, reports := ledger.New(xds.DefaultMaxClients, xds.DefaultMaxNames), loadstats.New(time.Now())
	discovery := xds.New(xds.Options{Ledger: clients, Loads: reports, Logger: logger})
	hub := events.New(events.Options{Overrides: store.InForce, Clients: clients.Connected, Rollouts: clients})
	past, err := history.New(history.Options{DB: db, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	registrations, err := regstore.New(regstore.Options{Self: uuid.UUID{1}, DB: db, Logger: logger}) // none, and no path to register one
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{registry: &fixed{store: store, hub: hub, past: past}}
	s.registry.members.Store(&members)
	s.clients.Store(1)
	handler := api.New(api.Options{
		Registry: s.registry, Overrides: store, Registrations: registrations, Discovery: discovery, Loads: reports, Clients: clients.Clients, Standings: discovery.Standings, Route: discovery.RouteStanding,
		Refuses: func(context.Context, netip.AddrPort) bool { return false }, Preview: discovery.Preview,
		Acked: func(context.Context, await.Question, time.Duration) (bool, int, []string) {
			if behind := s.behind.Load(); behind != nil {
				return false, 0, *behind
			}
			return true, int(s.clients.Load()), nil
		},
		Lost:  func() status.Losses { return status.Losses{} },
		Edges: new(certreports.Table), Registered: lifecycle.New(lifecycle.Options{Store: registrations}),
		Look: func(now time.Time) status.Input {
			inForce, _ := store.InForce()
			return status.Input{Now: now, Server: client.Server{ID: uuid.UUID{1}.String(), Address: "127.0.0.1:8080"}, Version: "test", Snapshot: s.registry.Snapshot(), Overrides: inForce, Envoys: ledger.Envoys(clients.Clients()), Failing: reports.Failing}
		},
		Address: "127.0.0.1:8080", Peers: peers.New(peers.Options{Members: func() []*fleet.Member { return nil }}),
		Probe: func(context.Context, probe.Key) (probe.Evidence, probe.Answer, bool) {
			return probe.Evidence{}, probe.Answer{}, false
		},
		Events: hub.Subscribe, Keys: ring{}, Metrics: http.NotFoundHandler(), Logger: logger,
		History: s.registry.history,
	})
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if before := s.before.Load(); before != nil {
			(*before)(r)
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	discovery.Update(s.registry.Snapshot())
	run(t, hub)
	if err := s.registry.Wait(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	return s
}

// run stops the hub, and with it all streams, before the server.
func run(t testing.TB, hub *events.Hub) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { hub.Run(ctx) })
	t.Cleanup(func() {
		stop()
		running.Wait()
	})
}

// Locked returns the API behind the checks of an EDS server's HTTP port: the role of the client,
// by the rules of a, and what it allows.
func (s *Server) Locked(a *auth.Authenticator) http.Handler {
	return middleware.New(s.Config.Handler, middleware.Options{
		Auth: a, Listen: netip.MustParseAddr("127.0.0.1"), Logger: slog.New(slog.DiscardHandler),
	})
}

// Before sets a function that is called with each request before it is answered; nil: none. Any
// goroutine may call Before.
func (s *Server) Before(f func(*http.Request)) {
	if f == nil {
		s.before.Store(nil)
		return
	}
	s.before.Store(&f)
}

// Behind sets what is behind when a write waits for its acknowledgement; at first nothing is. Any
// goroutine may call it.
func (s *Server) Behind(names ...string) { s.behind.Store(&names) }

// Clients sets how many acknowledge a write that waits for it; at first there is one. Any goroutine
// may call it.
func (s *Server) Clients(n int) { s.clients.Store(int32(n)) }

// Members replaces the members. Any goroutine may call it.
func (s *Server) Members(members ...*fleet.Member) { s.registry.members.Store(&members) }

// Settled sets whether gossip has settled; at first it has. Any goroutine may call it.
func (s *Server) Settled(settled bool) { s.registry.unsettled.Store(!settled) }

// fixed is a registry without a goroutine: it decides when it is asked.
type fixed struct {
	store     *override.Store
	members   atomic.Pointer[[]*fleet.Member]
	hub       *events.Hub
	past      *history.History
	updating  sync.Mutex
	unsettled atomic.Bool
}

func (f *fixed) Snapshot() *registry.Snapshot {
	overrides, revision := f.store.InForce()
	snap, _ := registry.New(registry.Options{}).Decide(registry.Input{
		Now: time.Now(), Settled: !f.unsettled.Load(), Revision: revision, Members: *f.members.Load(), Overrides: overrides,
	})
	return snap
}

func (f *fixed) Wait(context.Context, uint64) error {
	f.updating.Lock()
	defer f.updating.Unlock()
	f.hub.Update(f.Snapshot())
	return nil
}

// Preview decides with these overrides.
func (f *fixed) Preview(_ context.Context, inForce []override.Override) (before, after *registry.Snapshot, err error) {
	before = f.Snapshot()
	after, _ = registry.New(registry.Options{}).Decide(registry.Input{Now: time.Now(), Settled: before.Settled, Members: *f.members.Load(), Overrides: inForce})
	return before, after, nil
}

// history has what changed between two requests for it.
func (f *fixed) history(q history.Query) []client.StateChange {
	f.updating.Lock()
	defer f.updating.Unlock()
	f.past.Follow(f.Snapshot(), time.Now())
	return f.past.List(q)
}

// Confirm releases the guard of "web", which is active.
func (f *fixed) Confirm(_ context.Context, service string) (bool, error) {
	return service == "web", nil
}

// ring is a keyring with one key that some members lack.
type ring struct{}

func (ring) List(context.Context) (client.Keys, error) { return client.Keys{}, nil }

func (ring) Use(_ context.Context, fingerprint string, _ []string) (string, client.Keys, error) {
	if strings.HasPrefix("0123456789abcdef", fingerprint) {
		return "", client.Keys{}, api.KeyRefused("not all have it")
	}
	return "", client.Keys{}, api.KeyUnknown("no key has it")
}

func (r ring) Remove(ctx context.Context, fingerprint string, _ []string) (string, client.Keys, error) {
	return r.Use(ctx, fingerprint, nil)
}
