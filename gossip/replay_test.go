package gossip

import (
	"bytes"
	"log/slog"
	"net/netip"
	"reflect"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/memnet"
)

// recordedNetwork has three members with a gossip key, and an attacker without the key.
type recordedNetwork struct {
	*testing.T
	pools    []*Pool // The last member's outgoing traffic is recorded.
	tape     *memnet.Tape
	stranger memberlist.Transport
}

func playTape(t *testing.T, f func(*recordedNetwork)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // Go 1.26's race detector crashes in bubbles with many timers.
	synctest.Test(t, func(t *testing.T) {
		network, keys := memnet.New(1), [][]byte{bytes.Repeat([]byte{1}, 32)}
		at := func(n byte) netip.AddrPort {
			return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, n}), DefaultPort)
		}
		w := &recordedNetwork{T: t, stranger: network.Transport(at(9)), tape: memnet.NewTape(network.Transport(at(3)))}
		for i, transport := range []memberlist.Transport{network.Transport(at(1)), network.Transport(at(2)), w.tape} {
			member := upstreamMember()
			if i == 0 {
				member = edsMember() // An EDS server also receives direct updates.
			}
			p, err := Start(Options{Member: member, Bind: at(byte(i + 1)), Transport: transport, Keys: keys,
				Seeds: []string{at(1).String()}, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			w.pools = append(w.pools, p)
		}
		for weight := uint32(2); weight < 6; weight++ {
			m := w.last().Self()
			m.Endpoint.Weight = weight
			if _, err := w.last().Announce(m); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Second) // The recording must include push/pull exchanges.
		}
		f(w)
		for _, p := range w.pools {
			_ = p.Close()
		}
		time.Sleep(time.Minute) // Let memberlist's last probes finish.
	})
}

func (w *recordedNetwork) last() *Pool { return w.pools[len(w.pools)-1] }

func (w *recordedNetwork) replay() {
	w.Helper()
	if packets, streams := w.tape.Replay(w.stranger); packets == 0 || streams == 0 {
		w.Fatalf("%d packets and %d streams were recorded", packets, streams)
	}
}

// seen returns the given pool's view of the recorded member.
func (w *recordedNetwork) seen(by *Pool) fleet.Member {
	w.Helper()
	m, ok := find(by, w.last().id)
	if !ok {
		w.Fatal("the recorded member is unknown")
	}
	return m
}

func TestReplayDoesNotChangeALiveMember(t *testing.T) {
	playTape(t, func(w *recordedNetwork) {
		var before []fleet.Member
		for _, p := range w.pools[:2] {
			before = append(before, w.seen(p))
		}
		w.replay()
		time.Sleep(10 * time.Second)
		for i, p := range w.pools[:2] {
			if m := w.seen(p); !reflect.DeepEqual(m, before[i]) || m.Endpoint.Weight != 5 {
				w.Errorf("after the replay the member is seen as %+v, before as %+v", m, before[i])
			}
		}
	})
}

func TestReplayDoesNotReviveAMemberThatLeft(t *testing.T) {
	playTape(t, func(w *recordedNetwork) {
		w.tape.Stop() // An attacker would omit the leave messages.
		if err := w.last().Leave(w.Context()); err != nil {
			w.Fatal(err)
		}
		// memberlist forgets a member after 30 s, and the pool after hours.
		for _, later := range []time.Duration{time.Second, 20 * time.Second, 5 * time.Minute} {
			time.Sleep(later)
			w.replay()
			for i := range 600 {
				time.Sleep(100 * time.Millisecond)
				for _, p := range w.pools[:2] {
					if m := w.seen(p); m.Liveness == fleet.Alive && (m.Endpoint.Health != fleet.Draining || i > 300) {
						w.Errorf("%s after the replay, the member is seen as %+v", time.Duration(i)*100*time.Millisecond, m)
						return
					}
				}
			}
		}
	})
}
