package dataloss_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/dataloss"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// server has started with a new database, a day after an operator set a route.
type server struct {
	*dataloss.Monitor
	t        *testing.T
	stop     context.CancelFunc
	oldRoute time.Time

	mu               sync.Mutex
	disk             map[string]dataloss.Record
	oldest           time.Time
	dismissedThrough time.Time
}

func (s *server) restart(isRestored bool) {
	s.stop()
	time.Sleep(time.Second)
	s.Monitor = dataloss.New(dataloss.Options{
		IsRestored:     isRestored,
		OldestOverride: func() time.Time { s.mu.Lock(); defer s.mu.Unlock(); return s.oldest },
		IsDismissed:    func(since time.Time) bool { s.mu.Lock(); defer s.mu.Unlock(); return !since.After(s.dismissedThrough) },
		Save:           func(records map[string]dataloss.Record) { s.mu.Lock(); defer s.mu.Unlock(); s.disk = records },
		Saved:          s.disk,
		Logger:         slog.New(slog.DiscardHandler),
	})
	ctx, stop := context.WithCancel(s.t.Context())
	s.stop = func() { stop(); synctest.Wait() }
	go s.Run(ctx)
}

func (s *server) set(field *time.Time, to time.Time) {
	s.mu.Lock()
	*field = to
	s.mu.Unlock()
	time.Sleep(time.Minute)
}

func (s *server) connectOldEnvoy() {
	s.CheckRoutes(s.oldRoute, true)
	time.Sleep(time.Minute)
}

func TestLossIsDetectedAndEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		events func(*server)
		isLost bool
	}{
		"an Envoy has older routes":   {(*server).connectOldEnvoy, true},
		"it connects after a restart": {func(s *server) { s.restart(false); s.connectOldEnvoy() }, true},
		"it connects after a write":   {func(s *server) { s.set(&s.oldest, time.Now()); s.connectOldEnvoy() }, true},
		"writes, restarts and days follow": {func(s *server) {
			s.connectOldEnvoy()
			s.set(&s.oldest, time.Now())
			s.restart(false)
			time.Sleep(48 * time.Hour)
		}, true},
		"a peer has lost its data a little earlier": {func(s *server) {
			s.connectOldEnvoy()
			s.set(&s.oldest, s.oldRoute.Add(time.Hour))
		}, true},
		"an earlier loss was dismissed": {func(s *server) { s.set(&s.dismissedThrough, s.oldRoute); s.connectOldEnvoy() }, true},

		"a peer brings the old data": {func(s *server) { s.connectOldEnvoy(); s.set(&s.oldest, s.oldRoute) }, false},
		"the loss is dismissed":      {func(s *server) { s.connectOldEnvoy(); s.set(&s.dismissedThrough, time.Now()) }, false},
		"a backup is restored":       {func(s *server) { s.connectOldEnvoy(); s.restart(true) }, false},
		"the server has joined, and the route was replaced since": {func(s *server) {
			s.set(&s.oldest, s.oldRoute)
			s.set(&s.oldest, time.Now())
			s.restart(false)
			s.connectOldEnvoy()
		}, false},
		"an Envoy of another fleet connects much later": {func(s *server) { time.Sleep(2 * time.Hour); s.connectOldEnvoy() }, false},
	} {
		withNewServer(t, func(s *server) {
			tt.events(s)
			if s.LacksRestrictions() != tt.isLost {
				t.Errorf("%s: it lacks restrictions: %v", name, !tt.isLost)
			}
			if _, isLost := s.Loss(); isLost != tt.isLost || s.CheckRoutes(s.oldRoute, true) != tt.isLost {
				t.Errorf("%s: the data is lost: %v, Envoy keeps its routes: %v", name, isLost, s.CheckRoutes(s.oldRoute, true))
			}
		})
	}
}

func withNewServer(t *testing.T, test func(*server)) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{t: t, stop: func() {}, oldRoute: time.Now()}
		time.Sleep(24 * time.Hour)
		s.restart(false)
		test(s)
	})
}

func TestEnvoyWithoutOlderRoutesShowsNoLoss(t *testing.T) {
	withNewServer(t, func(s *server) {
		keepsRoutes := s.CheckRoutes(time.Time{}, false) || s.CheckRoutes(time.Now(), true) || s.LacksRestrictions()
		time.Sleep(time.Minute)
		if _, isLost := s.Loss(); isLost || keepsRoutes {
			t.Errorf("the data is lost: %v, Envoy keeps its routes: %v", isLost, keepsRoutes)
		}
	})
}

func TestJoiningServerReportsNoLossIfAnEnvoyIsFasterThanItsPeer(t *testing.T) {
	withNewServer(t, func(s *server) {
		s.CheckRoutes(s.oldRoute, true)
		time.Sleep(time.Second)
		s.mu.Lock()
		s.oldest = s.oldRoute
		s.mu.Unlock()
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if _, isLost := s.Loss(); isLost {
				t.Fatal("the data is reported as lost")
			}
		}
	})
}

// The next EDS server to open the database may be of another version.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, dataloss.Record{})
}
