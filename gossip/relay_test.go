package gossip

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
	"github.com/rollcall-fleet/rollcall/internal/limit/ratelimit"
)

func TestFreshReportsOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		server := w.open(Options{Member: edsMember()})
		relay, q := w.open(Options{Seeds: seedOf(server)}), w.open(Options{Seeds: seedOf(server)})
		w.within(10*time.Second, "all see each other", all(w.pools, fleet.Alive, 3))
		asked, _ := find(server, relay.id)
		subject, _ := find(server, q.id)
		unreachable := subject // from the server; a relay has an address of its own for it
		unreachable.Gossip = fleet.Member{}.Gossip
		if !server.Elsewhere(t.Context(), &unreachable, []*fleet.Member{&asked}) {
			t.Error("a member that answers a relay is not reported")
		}
		if server.Elsewhere(t.Context(), &subject, nil) {
			t.Error("a report without a relay")
		}
		stranger := fleet.Member{ID: uuid.New(), Gossip: subject.Gossip}
		if server.Elsewhere(t.Context(), &stranger, []*fleet.Member{&asked}) {
			t.Error("a member that no relay knows is reported")
		}
		if q.Elsewhere(t.Context(), &asked, []*fleet.Member{&asked}) {
			t.Error("an upstream's question is answered")
		}
		_ = q.Close()
		if server.Elsewhere(t.Context(), &subject, []*fleet.Member{&asked}) {
			t.Error("a member that died is reported, though gossip may still call it alive")
		}
		synctest.Wait()
		if n, left := len(relay.relays.active), len(server.challenges.byNonce); n != 0 || left != 0 {
			t.Errorf("%d questions are still worked on, %d are left", n, left)
		}
	})
}

// A question that is repeated is worked on once, and many are not worked on all.
func TestQuestionsAreBounded(t *testing.T) {
	r := relayTracker{rates: ratelimit.New(1000, 1000)}
	server := netip.MustParseAddr("10.0.0.1")
	begun := 0
	for i := range 2 * maxConcurrentRelays {
		for range 3 {
			if r.begin([nonceSize]byte{byte(i)}, server) {
				begun++
			}
		}
	}
	if begun != maxConcurrentRelays {
		t.Errorf("%d questions are worked on at once", begun)
	}
	r.end([nonceSize]byte{0})
	if !r.begin([nonceSize]byte{200}, server) {
		t.Error("no further question is worked on")
	}
}

func TestQuestionsOfOneServerAreBoundedByRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := relayTracker{rates: ratelimit.New(100, 100)}
		ask := func(server string) (begun int) {
			for i := range 1000 {
				nonce := [nonceSize]byte{byte(i), byte(i >> 8)}
				if r.begin(nonce, netip.MustParseAddr(server)) {
					begun++
					r.end(nonce) // answered at once
				}
			}
			return begun
		}
		if a, b := ask("10.0.0.1"), ask("10.0.0.2"); a != 100 || b != 100 {
			t.Errorf("%d and %d questions of two servers are worked on at once", a, b)
		}
		time.Sleep(time.Second)
		if n := ask("10.0.0.1"); n != 100 {
			t.Errorf("%d are worked on in the next second", n)
		}
	})
}

// Where EDS servers have a key, no other member may ask.
func TestOnlyEDSServersMayAsk(t *testing.T) {
	if !message.RelayRequest.IsServerOnly() || message.RelayAck.IsServerOnly() {
		t.Error("questions are an EDS server's, reports any member's")
	}
}
