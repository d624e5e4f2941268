package agentserver

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// A firewall may keep this server from many containers.
func TestNewEndpointDoesNotWaitForThoseThatAreNeverReached(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.MaxEndpoints = 100
		r.RegistrationService.Probe = func(ctx context.Context, m fleet.Member) error {
			if m.Endpoint.Addr == address {
				return nil
			}
			<-ctx.Done()
			return ctx.Err()
		}
		a, end := r.agent()
		defer end()
		for port := range r.MaxEndpoints - 1 {
			r.hear(a, entry(t, fmt.Sprintf("10.0.0.7:%d", 1000+port)))
		}
		time.Sleep(10 * time.Minute)
		for len(r.said) > 0 {
			<-r.said
		}
		began := time.Now()
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		if took := time.Since(began); took > time.Second {
			t.Errorf("it is served after %s", took)
		}
	})
}

// blockedWriter is an agent that reads nothing.
type blockedWriter struct{ ctx context.Context }

func (n blockedWriter) Write([]byte) (int, error) {
	<-n.ctx.Done()
	return 0, n.ctx.Err()
}

func TestAgentThatReadsNothingCostsLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hanging := &registration.Service{Probe: func(ctx context.Context, _ fleet.Member) error {
			<-ctx.Done()
			return ctx.Err()
		}}
		m := New(Options{MaxEndpoints: 2, Logger: slog.New(slog.DiscardHandler), RegistrationService: hanging, Store: emptyStore{}})
		ctx, cancel := context.WithCancel(t.Context())
		a := m.newAgent(ctx, machine, "docker", 1, blockedWriter{ctx})
		defer a.disconnect()
		defer cancel()
		e := entry(t, "10.0.0.7:9000")
		for i := range 1000 { // each is a new program
			e.Instance = fmt.Sprint(i)
			if err := a.handleEntry(e); err != nil {
				t.Error(err)
			}
		}
		a.mu.Lock()
		n := len(a.candidates)
		a.mu.Unlock()
		if n > 10 {
			t.Errorf("%d wait for one address", n)
		}
		if a.ctx.Err() != nil {
			t.Error("it was given up although it brings one endpoint")
		}
		for i := range 2 * maxExtraReplies {
			e.Addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 9000)
			_ = a.handleEntry(e)
		}
		if a.ctx.Err() == nil {
			t.Error("all its answers wait for it")
		}
	})
}

// emptyStore is a Store without registrations.
type emptyStore struct{ Store }

func (emptyStore) IsActive(string, netip.AddrPort) bool { return false }

func (emptyStore) LatestSession(string, json.RawMessage) int64 { return 0 }
