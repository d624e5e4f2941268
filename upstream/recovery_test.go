package upstream_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/util/swimwire"
	"github.com/rollcall-fleet/rollcall/upstream"
)

func dead(m fleet.Member) bool { return m.Liveness == fleet.Dead }

// spoof sends the given members a forged message that declares victim dead.
func spoof(t *testing.T, victim fleet.Member, incarnation uint32, to ...fleet.Member) {
	t.Helper()
	for _, m := range to {
		conn, err := net.Dial("udp", m.Gossip.String())
		if err != nil {
			t.Fatal(err)
		}
		_, err = conn.Write(swimwire.Death(gossip.DefaultFleet, victim.ID.String(), uuid.NewString(), incarnation))
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
	}
}

// forceNewID tells reg that it is missing until reg changes its ID. If a ping times out on a busy machine, reg keeps
// its old ID for 30 s before it tries again.
func (o observer) forceNewID(t *testing.T, reg *upstream.Registration) {
	t.Helper()
	m := reg.Member()
	// The sleep paces a bounded poll.
	for end := time.Now().Add(5 * time.Minute); reg.ID() == m.ID; time.Sleep(100 * time.Millisecond) {
		if err := o.TellMissing(&m); time.Now().After(end) {
			t.Fatalf("the upstream did not change its ID: %v", err)
		}
	}
}

func TestMemberDeclaredDeadRejoinsUnderANewID(t *testing.T) {
	for name, fixed := range map[string]bool{"any gossip port": false, "a fixed gossip port": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := observe(t, gossip.Options{})
			second := observe(t, gossip.Options{Seeds: []string{first.Self().Gossip.String()}})
			var log logBuffer
			ln := listen(t)
			opts := []upstream.Option{first.seed(), upstream.WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})))}
			if fixed {
				opts = append(opts, upstream.WithGossip(netip.MustParseAddrPort(freeAddr(t).String())))
			}
			reg, err := upstream.Register(t.Context(), ln, shop, opts...)
			if err != nil {
				t.Fatal(err)
			}
			serve(t, ln, reg.Handler(respondWith("own")))
			first.awaitJoin(t, reg)
			old := second.await(t, reg.ID(), "alive", alive)

			spoof(t, old, math.MaxUint32, first.Self(), second.Self())
			first.await(t, old.ID, "dead", dead)
			first.forceNewID(t, reg)
			for _, o := range []observer{first, second} {
				m := o.await(t, reg.ID(), "alive", alive)
				if m.Endpoint.Addr != old.Endpoint.Addr || m.Endpoint.Health != fleet.Healthy || !m.Started.After(old.Started) {
					t.Errorf("the member rejoined as %+v, and was %+v", m, old)
				}
				if fixed != (m.Gossip == old.Gossip) {
					t.Errorf("the gossip address is %s, and was %s", m.Gossip, old.Gossip)
				}
				o.await(t, old.ID, "dead, not left", dead)
			}
			for _, path := range []string{"/", "/healthz"} {
				if a := get(t, ln.Addr(), path); a.status != 200 || a.header.Get(fleet.IDHeader) != reg.ID().String() {
					t.Errorf("%s: %d %v, want 200 and id %s", path, a.status, a.header, reg.ID())
				}
			}
			if m := reg.Member(); m.ID != reg.ID() || m.Gossip == (netip.AddrPort{}) {
				t.Errorf("Member = %+v", m)
			}
			if err := reg.SetWeight(7); err != nil {
				t.Fatal(err)
			}
			first.await(t, reg.ID(), "weight 7", func(m fleet.Member) bool { return m.Endpoint.Weight == 7 })
			id := reg.ID()
			if err := reg.Close(); err != nil {
				t.Fatal(err)
			}
			first.await(t, id, "left", left)
			for _, want := range []string{"level=WARN", "announcing it again", "rejoining under a new id", "id=" + old.ID.String(), "id=" + id.String()} {
				if !strings.Contains(log.String(), want) {
					t.Errorf("the log has no %q:\n%s", want, log.String())
				}
			}
		})
	}
}

// An EDS server reports a member as missing if it has not refuted its death. The member first announces itself again.
func TestMemberKeepsItsIDWhenFirstReportedMissing(t *testing.T) {
	t.Parallel()
	o := observe(t, gossip.Options{})
	reg := register(t, listen(t), shop, o.seed())
	m := o.awaitJoin(t, reg)
	if err := o.TellMissing(&m); err != nil {
		t.Fatal(err)
	}
	if err := o.TellMissing(&m); err != nil { // The new announcement is still in transit.
		t.Fatal(err)
	}
	time.Sleep(500 * time.Millisecond) // The ID must not change in the time that rejoining would take.
	if reg.ID() != m.ID {
		t.Error("the member changed its ID")
	}
}

func TestServeStopsCleanlyWhileTheMemberIsReportedMissing(t *testing.T) {
	t.Parallel()
	o := observe(t, gossip.Options{})
	ln := listen(t)
	reg := register(t, ln, shop, o.seed(), upstream.WithDrainTimeout(0))
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- reg.Serve(ctx, &http.Server{Handler: respondWith("own")}) }()
	m := o.awaitJoin(t, reg)
	if err := o.TellMissing(&m); err != nil {
		t.Fatal(err)
	}
	stop()
	if err := receive(t, served, "Serve to return"); err != nil {
		t.Errorf("Serve = %v, want nil", err)
	}
}

// blockingHandler is a log handler that blocks on a message that contains text.
type blockingHandler struct {
	slog.Handler
	text    string
	release chan struct{}
}

func (j blockingHandler) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, j.text) {
		<-j.release
	}
	return nil
}

func TestServeReturnsWhenMemberlistHasDeadlocked(t *testing.T) {
	t.Parallel()
	handler := blockingHandler{Handler: slog.NewTextHandler(io.Discard, nil), text: "Refuting a dead message", release: make(chan struct{})}
	t.Cleanup(func() { close(handler.release) })
	ln := listen(t)
	reg, err := upstream.Register(t.Context(), ln, shop, upstream.WithLogger(slog.New(handler)))
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- reg.Serve(t.Context(), &http.Server{Handler: respondWith("own")}) }()
	spoof(t, reg.Member(), math.MaxUint32, reg.Member()) // memberlist logs its refutation while it holds its lock.
	select {
	case err := <-served:
		if !errors.Is(err, gossip.ErrWedged) {
			t.Errorf("Serve = %v, want gossip.ErrWedged", err)
		}
	case <-time.After(3 * time.Minute): // The watchdog waits up to two minutes while other tests keep this process busy.
		t.Fatal("Serve has not returned")
	}
	if conn, err := net.Dial("tcp", ln.Addr().String()); err == nil {
		conn.Close()
		t.Error("the listener is still open")
	}
}
