// Package edstest serves the HTTP API of an EDS server with a fixed set of members, for testing programs that use the
// API. It has no gossip pool and no probes, and never waits for clients. Endpoints that register over HTTP are served
// in addition to the fixed members.
package edstest

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/api"
	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/history/events"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers/await"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers/turn"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/certreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

// Server is a fake EDS server that only serves the HTTP API. A request to release a guard (which keeps unresponsive
// endpoints in service) always succeeds for the service "web", and for no other. There is one gossip key,
// 0123456789abcdef, and requests to use or remove it are rejected.
type Server struct {
	*httptest.Server

	t       testing.TB
	before  atomic.Pointer[func(*http.Request)]
	behind  atomic.Pointer[[]string]
	clients atomic.Int32 // Number of clients that acknowledge a write.
	loop    *fakeLoop
}

// Start returns a Server with the given members, which runs until the test ends.
//
// Each member needs an ID of its own and a Role, and an upstream also needs Service and Endpoint.Addr. Start leaves out
// any other member, and writes the reason to the test's log.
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
	runUntilCleanup(t, store.Run)
	logger := slog.New(slog.DiscardHandler)
	clients, reports := ledger.New(xds.DefaultMaxClients, xds.DefaultMaxNames), loadstats.New(time.Now())
	discovery := xds.New(xds.Options{Ledger: clients, Loads: reports, Logger: logger})
	hub := events.New(events.Options{
		Overrides:      store.Active,
		NewestOverride: store.Newest,
		Clients:        clients.Connected,
		Rollouts:       clients,
	})
	stateHistory, err := history.New(history.Options{DB: db, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	registrations, err := regstore.New(regstore.Options{Self: uuid.UUID{1}, DB: db, ListEndedFor: time.Hour, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	dismissals, err := dismissal.Open(db, uuid.UUID{1}, func(string) {}, logger)
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{t: t, loop: &fakeLoop{store: store, registrations: registrations, hub: hub, stateHistory: stateHistory}}
	s.Members(members...)
	s.clients.Store(1)
	s.Server = httptest.NewUnstartedServer(nil)
	t.Cleanup(s.Close)
	registrationService := startRegistration(t, s.loop, discovery.ServiceAcks, store.RecordEvent)
	handler := api.New(api.Options{
		Registry:           s.loop,
		Overrides:          store,
		TakeTurn:           takeTurnAtOnce,
		Dismissals:         dismissals,
		Registrations:      registrations,
		Discovery:          discovery,
		Loads:              reports,
		Clients:            clients.Clients,
		NewAcksReader:      discovery.NewAcksReader,
		RouteAcks:          discovery.RouteAckStatus,
		AcceptsConnections: func(context.Context, netip.AddrPort) bool { return false },
		RefusesConnections: func(context.Context, netip.AddrPort) bool { return false },
		PreviewAssignment:  discovery.Preview,
		WaitForAcks: func(context.Context, await.Question, time.Duration) barrier.Result {
			if behind := s.behind.Load(); behind != nil {
				return barrier.Result{Behind: *behind}
			}
			return barrier.Result{Outcome: barrier.Confirmed, Acked: int(s.clients.Load())}
		},
		Losses:              func() status.Losses { return status.Losses{} },
		CertReports:         new(certreports.Table),
		Lifecycle:           registrationService.Tracker,
		RegistrationService: registrationService,
		GossipIP:            netip.MustParseAddr("127.0.0.1"),
		OnLimitReached:      func(string) {},
		Sites:               func(time.Time) []client.Site { return nil },
		StatusInput: func(now time.Time) status.Input {
			active, _ := store.Active()
			return status.Input{
				Now:       now,
				Server:    client.Server{ID: uuid.UUID{1}.String(), Address: "127.0.0.1:8080"},
				Version:   "test",
				Snapshot:  s.loop.Snapshot(),
				Overrides: active,
				Dismissed: dismissals.Current(),
				Envoys:    ledger.Envoys(clients.Clients()),
			}
		},
		Address: "127.0.0.1:8080",
		Peers:   peers.New(peers.Options{Roster: func() roster.List { return nil }}),
		Probe: func(context.Context, probe.Key) (probe.Evidence, probe.Answer, bool) {
			return probe.Evidence{}, probe.Answer{}, false
		},
		Events:  hub.Subscribe,
		Keys:    fakeKeyring{},
		Metrics: http.NotFoundHandler(),
		Logger:  logger,
		History: s.loop.history,
	})
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if before := s.before.Load(); before != nil {
			(*before)(r)
		}
		handler.ServeHTTP(w, r)
	})
	s.Server.Start()
	discovery.Update(s.loop.Snapshot())
	runUntilCleanup(t, hub.Run)
	if err := s.loop.Wait(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	return s
}

// runUntilCleanup calls run in a goroutine until the test ends. It stops before the HTTP server does, which waits for
// event streams and held requests.
func runUntilCleanup(t testing.TB, run func(context.Context)) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	t.Cleanup(func() {
		stop()
		running.Wait()
	})
}

// Locked returns the API wrapped in the authentication and authorization of a real EDS server's HTTP port, using the
// roles that a assigns.
func (s *Server) Locked(a *auth.Authenticator) http.Handler {
	return middleware.New(s.Config.Handler, middleware.Options{
		Auth: a, Listen: netip.MustParseAddr("127.0.0.1"), Logger: slog.New(slog.DiscardHandler),
	})
}

// Before sets a function that is called with each request before it is handled. Pass nil to remove it. Before is safe
// for concurrent use.
func (s *Server) Before(f func(*http.Request)) {
	if f == nil {
		s.before.Store(nil)
		return
	}
	s.before.Store(&f)
}

// Behind sets the names of the clients that fail to acknowledge when a write waits for them. By default there are none.
// It is safe for concurrent use.
func (s *Server) Behind(names ...string) { s.behind.Store(&names) }

// Clients sets how many clients acknowledge a write that waits for them. The default is one. It is safe for concurrent
// use.
func (s *Server) Clients(n int) { s.clients.Store(int32(n)) }

// Members replaces the members, and leaves out the same ones as [Start]. It is safe for concurrent use.
func (s *Server) Members(members ...*fleet.Member) {
	s.t.Helper()
	members = usableMembers(s.t, members)
	s.loop.members.Store(&members)
}

// Settled sets whether the server has finished discovering the fleet after startup, which it has by default. It is safe
// for concurrent use.
func (s *Server) Settled(settled bool) { s.loop.unsettled.Store(!settled) }

// fakeLoop stands in for the decision loop. It has no goroutine, and computes a Snapshot on each call.
type fakeLoop struct {
	store         *override.Store
	registrations *regstore.Store
	members       atomic.Pointer[[]*fleet.Member]
	hub           *events.Hub
	stateHistory  *history.History
	mu            sync.Mutex
	unsettled     atomic.Bool
}

// allMembers returns the fixed members and the registered endpoints.
func (f *fakeLoop) allMembers() []*fleet.Member {
	members, registered := *f.members.Load(), f.registrations.Members()
	if len(registered) > 0 {
		members = slices.Concat(members, registered)
		fleet.SortMembers(members)
	}
	return members
}

func (f *fakeLoop) Snapshot() *registry.Snapshot {
	overrides, revision := f.store.Active()
	_, registrationRevision := f.registrations.MembersAndRevision()
	snap, _ := registry.New(registry.Options{}).Decide(registry.Input{
		Now:       time.Now(),
		Settled:   !f.unsettled.Load(),
		Revision:  revision,
		Members:   f.allMembers(),
		Overrides: overrides,

		RegistrationRevision: registrationRevision,
	})
	return snap
}

func (f *fakeLoop) Wait(context.Context, uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hub.Update(f.Snapshot())
	return nil
}

// Preview returns the current Snapshot, and the one that the given overrides would produce.
func (f *fakeLoop) Preview(_ context.Context, active []override.Override) (before, after *registry.Snapshot, err error) {
	before = f.Snapshot()
	after, _ = registry.New(registry.Options{}).Decide(registry.Input{
		Now:       time.Now(),
		Settled:   before.Knowledge.HasSettled(),
		Members:   f.allMembers(),
		Overrides: active,
	})
	return before, after, nil
}

// history records the changes since its last call, and then answers q.
func (f *fakeLoop) history(q history.Query) []client.StateChange {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stateHistory.Record(f.Snapshot(), time.Now())
	return f.stateHistory.List(q)
}

// ReleaseGuard reports that a guard was released if the service is "web".
func (f *fakeLoop) ReleaseGuard(_ context.Context, service string) (bool, error) {
	return service == "web", nil
}

// fakeKeyring is a keyring with one key that some members lack.
type fakeKeyring struct{}

func (fakeKeyring) List(context.Context) (client.Keys, error) { return client.Keys{}, nil }

func (fakeKeyring) Use(_ context.Context, fingerprint string, _ []string) (string, client.Keys, error) {
	if strings.HasPrefix("0123456789abcdef", fingerprint) {
		return "", client.Keys{}, api.KeyRejectedError("not all have it")
	}
	return "", client.Keys{}, api.KeyNotFoundError("no key has it")
}

func (r fakeKeyring) Remove(ctx context.Context, fingerprint string, _ []string) (string, client.Keys, error) {
	return r.Use(ctx, fingerprint, nil)
}

// takeTurnAtOnce lets every write proceed, because there is no other server to wait for.
func takeTurnAtOnce(context.Context) (turn.End, error) {
	return func(turn.Stamps) error { return nil }, nil
}
