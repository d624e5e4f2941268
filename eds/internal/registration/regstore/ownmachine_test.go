package regstore

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

func TestContainersOnTheOwnMachineNeedConfirmationAfterAStart(t *testing.T) {
	req := newRequest("shop", "10.0.0.7", "a")
	req.ViaAgent = true
	for name, tt := range map[string]struct {
		isElsewhere, isAgentRunning, peerConfirms bool
		agent                                     func(t *testing.T, s *Store) // Runs two seconds after the start.
		wantSeconds                               int
		wantActive                                bool
	}{
		"the agent is on another machine": {isElsewhere: true, wantActive: true},
		"the agent is dead":               {wantSeconds: 10},
		"the agent never connects":        {isAgentRunning: true, wantSeconds: 30},
		"another server kept watching":    {peerConfirms: true, wantActive: true},
		"the agent lists its containers": {
			agent: func(_ *testing.T, s *Store) { s.ConfirmAgent(req.By.By, req.Note) }, wantSeconds: 2, wantActive: true,
		},
		"the agent repeats the registration": {agent: func(t *testing.T, s *Store) {
			next := req
			next.Session++
			put(t, s, next)
		}, wantSeconds: 2, wantActive: true},
	} {
		db := databasetest.New(t)
		synctest.Test(t, func(t *testing.T) {
			before, stop := startStore(t, db)
			endpoint := probe.Key{ID: put(t, before, req), Addr: addr}
			stop()
			s, err := New(Options{Self: uuid.New(), DB: db, Logger: slog.New(slog.DiscardHandler), OwnMachine: OwnMachine{
				HasAddr:        func(netip.Addr) bool { return !tt.isElsewhere },
				IsAgentRunning: func() bool { return tt.isAgentRunning },
				PeerConfirms:   func(context.Context, Registration) bool { return tt.peerConfirms },
			}})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer cancel()
			running.Go(func() { s.Run(ctx) })
			began := time.Now()
			if tt.agent != nil {
				time.AfterFunc(2*time.Second, func() { tt.agent(t, s) })
			}
			if checked := s.ContainersChecked(); checked != nil {
				<-checked
			}
			active, _ := s.Status(endpoint)
			if seconds := int(time.Since(began).Seconds()); seconds != tt.wantSeconds || active != tt.wantActive {
				t.Errorf("%s: active is %t after %d s, want %t after %d s", name, active, seconds, tt.wantActive, tt.wantSeconds)
			}
		})
	}
}
