package registration

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

var addr = netip.MustParseAddrPort("10.0.0.7:9000")

func request(service, by string) regstore.Request {
	return regstore.Request{By: fleet.Registered{By: by}, Member: fleet.Member{
		Version:  fleet.FormatVersion,
		Service:  service,
		Endpoint: fleet.Endpoint{Addr: addr, Weight: fleet.DefaultWeight},
		Probe:    fleet.Probe{Kind: fleet.ProbeTCP},
	}}
}

// newService returns a Service over a real store. Every health check passes.
func newService(t *testing.T, db database.Transactor) (*Service, *regstore.Store) {
	t.Helper()
	store, err := regstore.New(regstore.Options{Self: uuid.UUID{1}, DB: db, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	tracker := lifecycle.New(lifecycle.Options{
		Store:       store,
		ServiceAcks: func(string) ledger.ServiceAcks { return ledger.ServiceAcks{} },
	})
	return &Service{Store: store, Tracker: tracker, Probe: func(context.Context, fleet.Member) error { return nil }}, store
}

func TestOnlyANewValidEndpointIsChecked(t *testing.T) {
	s, _ := newService(t, databasetest.New(t))
	checks := 0
	s.Probe = func(context.Context, fleet.Member) error { checks++; return nil }
	first, isNew, err := s.Register(t.Context(), request("web", "alice"))
	if err != nil || !isNew || first.Key.Addr != addr || checks != 1 {
		t.Fatalf("registration: %+v, new %t, error %v, %d checks", first, isNew, err, checks)
	}
	again, isNew, err := s.Register(t.Context(), request("web", "alice"))
	if err != nil || isNew || again != first || checks != 1 {
		t.Errorf("renewal: %+v, new %t, error %v, %d checks", again, isNew, err, checks)
	}
	_, _, err = s.Register(t.Context(), request("shop", "bob"))
	if _, taken := errors.AsType[regstore.TakenError](err); !taken || checks != 1 {
		t.Errorf("request for a taken address: error %v, %d checks", err, checks)
	}
}

func TestEndpointWhoseCheckTimesOutIsListedAsUnreadyAndNotStored(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		s, store := newService(t, db)
		s.Probe = func(ctx context.Context, _ fleet.Member) error { <-ctx.Done(); return ctx.Err() }
		_, _, err := s.Register(t.Context(), request("web", "alice"))
		if _, unready := errors.AsType[UnreadyError](err); !unready || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error is %v, want an UnreadyError for a timeout", err)
		}
		if active, unready := store.IsActive("web", addr), s.Tracker.Unready(); active || len(unready) != 1 {
			t.Errorf("active is %t, and the unready endpoints are %v", active, unready)
		}
	})
}

func TestWaitDecidedReturnsOnceTheRegistrationIsSavedAndDecided(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		s, store := newService(t, db)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		result, err := s.Put(request("web", "alice"))
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() { s.Tracker.Run(ctx) })
		running.Go(func() { // In virtual time, the decision comes first and the disk write later.
			time.Sleep(10 * time.Millisecond)
			members, revision := store.MembersAndRevision()
			s.Tracker.Update(&registry.Snapshot{Members: members, RegistrationRevision: revision})
			time.Sleep(10 * time.Millisecond)
			store.Run(ctx)
		})
		status, watch := s.WaitDecided(ctx, "web", result.Key)
		defer watch.Close()
		if !status.Decided {
			t.Errorf("status is %+v, want a decision", status)
		}
		if _, restarted := newService(t, db); !restarted.IsActive("web", addr) {
			t.Error("the registration is not on disk")
		}
	})
}
