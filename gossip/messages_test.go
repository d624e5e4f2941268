package gossip

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
	"github.com/rollcall-fleet/rollcall/internal/util/swimwire"
)

func TestPingIsAnsweredOnlyByTheAddressedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 19)
		p, q := w.open(Options{}), w.open(Options{}) // Ping does not require the members to know each other.
		if !p.Ping(t.Context(), q.id, q.Self().Gossip) {
			t.Error("a member does not answer")
		}
		if p.Ping(t.Context(), uuid.New(), q.Self().Gossip) {
			t.Error("a member answered a ping for another ID")
		}
		addr := q.Self().Gossip
		_ = q.Close()
		if p.Ping(t.Context(), q.id, addr) {
			t.Error("a member that is gone answers")
		}
		_ = p.Close()
		if p.Ping(t.Context(), p.id, addr) {
			t.Error("Ping succeeded on a closed pool")
		}
	})
}

func TestPingWaitsForTheProbeTimeoutOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 20)
		for _, profile := range []Profile{LAN, WAN, Fast} {
			p := w.open(Options{Profile: profile})
			start := time.Now()
			if p.Ping(t.Context(), uuid.New(), w.addr()) {
				t.Error("Ping to an unused address succeeded")
			}
			if took := time.Since(start); took != profile.Config().ProbeTimeout {
				t.Errorf("%s: Ping took %s, want the probe timeout", profile, took)
			}
			start = time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			p.Ping(ctx, uuid.New(), w.addr())
			cancel()
			if took := time.Since(start); took != 20*time.Millisecond {
				t.Errorf("%s: Ping with a deadline of 20ms took %s", profile, took)
			}
		}
		p := w.pools[0]
		if p.Ping(t.Context(), uuid.New(), netip.AddrPort{}) {
			t.Error("Ping without an address succeeded")
		}
	})
}

// spoof sends each of pools a forged message that declares victim dead.
func (w *simNetwork) spoof(victim uuid.UUID, incarnation uint32, pools ...*Pool) {
	stranger := w.net.Transport(w.addr())
	for _, p := range pools {
		packet := swimwire.Death(DefaultFleet, victim.String(), uuid.NewString(), incarnation)
		if _, err := stranger.WriteTo(packet, p.Self().Gossip.String()); err != nil {
			w.t.Fatal(err)
		}
	}
}

func signalled(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestMissingMemberIsNotifiedAndRecoversByReannouncing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 22)
		pools := w.fleet(3)
		w.within(30*time.Second, "all see each other", all(pools, fleet.Alive, 3))
		observer, victim := pools[0], pools[1]
		w.net.Loss(victim.Self().Gossip, 1) // The victim must not learn of its death, or it would refute it.
		w.spoof(victim.id, 7, observer)
		w.within(time.Second, "the observer declares the victim dead", func() bool { return count(observer, fleet.Dead) == 1 })
		m, _ := find(observer, victim.id)
		if signalled(victim.Missing()) {
			t.Error("the victim was notified before TellMissing")
		}
		if err := observer.TellMissing(&m); err != nil {
			t.Fatal(err)
		}
		w.within(100*time.Millisecond, "the victim is notified", func() bool { return signalled(victim.Missing()) })
		w.net.Loss(victim.Self().Gossip, 0)
		for range 10 { // Raise the victim's incarnation above the spoofed one.
			if err := victim.Reannounce(); err != nil {
				t.Fatal(err)
			}
		}
		w.within(time.Second, "the victim is alive again", func() bool {
			m, _ := find(observer, victim.id)
			return m.Liveness == fleet.Alive
		})
	})
}

// All packets are lost, so that the member cannot refute its death.
func TestServerLearnsOfTheDrainOfAMemberDeclaredDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 24)
		eds := w.open(Options{Member: edsMember()})
		member := w.open(Options{Seeds: seedOf(eds)})
		w.within(time.Second, "both see each other", func() bool { return count(eds, fleet.Alive) == 2 && count(member, fleet.Alive) == 2 })
		time.Sleep(time.Minute)
		w.net.Loss(member.Self().Gossip, 1)
		// Without any latency, the server's join could overtake the member's own hand-over of the update to memberlist.
		w.net.Lag(member.Self().Gossip, time.Millisecond)
		w.spoof(member.id, 1, eds)
		synctest.Wait()
		if count(eds, fleet.Dead) != 1 {
			t.Fatal("the server has not declared the member dead")
		}
		w.net.Loss(eds.Self().Gossip, 1)
		m := member.Self()
		m.Endpoint.Health = fleet.Draining
		if _, err := member.Announce(m); err != nil {
			t.Fatal(err)
		}
		w.within(100*time.Millisecond, "the server sees the member alive and draining", func() bool {
			m, _ := find(eds, member.id)
			return m.Liveness == fleet.Alive && m.Endpoint.Health == fleet.Draining
		})
	})
}

func TestMemberDeclaredDeadAtTheHighestIncarnationNeedsANewID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 23)
		pools := w.fleet(4)
		w.within(30*time.Second, "all see each other", all(pools, fleet.Alive, 4))
		rest, victim := pools[:3], pools[3]
		w.spoof(victim.id, math.MaxUint32, rest...)
		w.within(time.Second, "all declare the victim dead", all(rest, fleet.Dead, 1))
		if err := victim.Reannounce(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		if !all(rest, fleet.Dead, 1)() {
			t.Fatal("the victim recovered without a new ID")
		}
		m := victim.Self()
		m.ID = uuid.New()
		again := w.open(Options{Member: m, Remembered: addrs(rest)})
		_ = victim.Close()
		w.within(2*time.Second, "the victim is alive under a new ID", all(append(rest, again), fleet.Alive, 4))
	})
}

func TestTellMissingReturnsAnErrorIfItCannotSend(t *testing.T) {
	t.Parallel()
	p, q := open(t, Options{}), open(t, Options{})
	gone := q.Self()
	_ = q.Close()
	if err := p.TellMissing(&gone); err == nil {
		t.Error("TellMissing to a closed member succeeded")
	}
	gone.Gossip = netip.AddrPort{}
	if err := p.TellMissing(&gone); err == nil {
		t.Error("TellMissing without an address succeeded")
	}
	_ = p.Close()
	if err := p.TellMissing(&gone); !errors.Is(err, ErrClosed) {
		t.Errorf("TellMissing after Close = %v", err)
	}
	if err := p.Reannounce(); !errors.Is(err, ErrClosed) {
		t.Errorf("Reannounce after Close = %v", err)
	}
}

func TestMalformedAndMisaddressedMessagesAreIgnored(t *testing.T) {
	t.Parallel()
	log := newLogRecorder(slog.LevelDebug)
	p := open(t, Options{Logger: log.logger()})
	for _, m := range [][]byte{
		{}, {0}, {99, 1, 2, 3}, {byte(message.Missing)}, bytes.Repeat([]byte{byte(message.Missing)}, 100), bytes.Repeat([]byte{7}, 5000),
		message.Message{Kind: message.Missing, Member: uuid.New(), Sender: uuid.New()}.Encode(),
	} {
		p.receive(m)
	}
	log.wait(t, "level=WARN", "ignored a message that cannot be read")
	if signalled(p.Missing()) {
		t.Error("Missing was signalled")
	}
}

func FuzzMessage(f *testing.F) {
	f.Add(message.Message{Kind: message.Missing, Member: uuid.New(), Sender: uuid.New()}.Encode())
	f.Add([]byte{})
	f.Add([]byte{2, 1})
	f.Add(append(message.Message{Kind: message.Missing}.Encode(), 0))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := message.Decode(b)
		if err == nil && !bytes.Equal(m.Encode(), b) {
			t.Errorf("%x is read as %+v, which is written %x", b, m, m.Encode())
		}
	})
}

// A member that was declared dead uses Heard to decide whether rejoining under a new ID would help.
func TestHeardReportsWhetherPacketsReachTheServersAndTheAccuser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		server := w.open(Options{Member: edsMember()})
		accuser := w.open(Options{Member: edsMember(), Seeds: seedOf(server)})
		member := w.open(Options{Seeds: seedOf(server)})
		w.within(10*time.Second, "all see each other", all(w.pools, fleet.Alive, 3))
		heard := func(want bool, when string) {
			t.Helper()
			if got := member.Heard(t.Context()); got != want {
				t.Errorf("%s: heard is %t, want %t", when, got, want)
			}
		}
		heard(true, "all is well")
		w.net.Loss(server.Self().Gossip, 1)
		heard(false, "packets to one server are lost")
		w.net.Loss(server.Self().Gossip, 0)
		heard(true, "packets arrive again")

		lost := accuser.Self().Gossip
		w.net.Cut(lost)
		w.within(time.Minute, "the other server is lost", func() bool { return count(member, fleet.Dead) == 1 })
		heard(true, "a dead server is ignored")
		m := member.Self()
		w.net.Heal(lost)
		w.net.Loss(lost, 1)
		if err := accuser.TellMissing(&m); err != nil {
			t.Fatal(err)
		}
		<-member.Missing()
		heard(false, "packets to the accuser are lost")
	})
}
