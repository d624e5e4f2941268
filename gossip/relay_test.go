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

func TestElsewhereReportsWhetherARelayReachesAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		server := w.open(Options{Member: edsMember()})
		relay, q := w.open(Options{Seeds: seedOf(server)}), w.open(Options{Seeds: seedOf(server)})
		w.within(10*time.Second, "all see each other", all(w.pools, fleet.Alive, 3))
		asked, _ := find(server, relay.id)
		subject, _ := find(server, q.id)
		unreachable := subject // The server has no address for this member, but the relay has.
		unreachable.Gossip = fleet.Member{}.Gossip
		if !server.Elsewhere(t.Context(), &unreachable, []*fleet.Member{&asked}) {
			t.Error("a member that answers a relay is not reported")
		}
		if server.Elsewhere(t.Context(), &subject, nil) {
			t.Error("Elsewhere succeeded without a relay")
		}
		stranger := fleet.Member{ID: uuid.New(), Gossip: subject.Gossip}
		if server.Elsewhere(t.Context(), &stranger, []*fleet.Member{&asked}) {
			t.Error("a member that no relay knows is reported")
		}
		if q.Elsewhere(t.Context(), &asked, []*fleet.Member{&asked}) {
			t.Error("a relay request from an upstream was answered")
		}
		_ = q.Close()
		if server.Elsewhere(t.Context(), &subject, []*fleet.Member{&asked}) {
			t.Error("Elsewhere succeeded for a member that has just died")
		}
		synctest.Wait()
		if n, left := len(relay.relays.active), len(server.challenges.byNonce); n != 0 || left != 0 {
			t.Errorf("%d relay requests are active and %d challenges are pending, want none", n, left)
		}
	})
}

// A repeated request must use only one slot.
func TestConcurrentRelayRequestsAreLimited(t *testing.T) {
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
		t.Errorf("%d requests are active, want maxConcurrentRelays", begun)
	}
	r.end([nonceSize]byte{0})
	if !r.begin([nonceSize]byte{200}, server) {
		t.Error("a request was rejected although a slot is free")
	}
}

func TestRelayRequestsAreRateLimitedPerServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := relayTracker{rates: ratelimit.New(100, 100)}
		ask := func(server string) (begun int) {
			for i := range 1000 {
				nonce := [nonceSize]byte{byte(i), byte(i >> 8)}
				if r.begin(nonce, netip.MustParseAddr(server)) {
					begun++
					r.end(nonce) // Free the slot, so that only the rate limit applies.
				}
			}
			return begun
		}
		if a, b := ask("10.0.0.1"), ask("10.0.0.2"); a != 100 || b != 100 {
			t.Errorf("%d and %d requests of two servers were accepted, want 100 each", a, b)
		}
		time.Sleep(time.Second)
		if n := ask("10.0.0.1"); n != 100 {
			t.Errorf("%d requests were accepted in the next second, want 100", n)
		}
	})
}

// If the EDS servers have a signing key, a relay request must be signed with it.
func TestOnlyEDSServersMaySendRelayRequests(t *testing.T) {
	if !message.RelayRequest.IsServerOnly() || message.RelayAck.IsServerOnly() {
		t.Error("want RelayRequest to be restricted to EDS servers, and RelayAck to be open to all members")
	}
}
