package e2e

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/envoy"
	words "github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/swimwire"
)

// crowd invents members at addresses where no process runs.
type crowd struct {
	meta []byte
	n    int
}

func newCrowd(t *testing.T, service string) *crowd {
	t.Helper()
	return &crowd{meta: mustFunc(words.Encode(words.Member{
		Role: words.RoleUpstream, Version: words.FormatVersion, Started: time.Now(), Service: service,
		Endpoint: words.Endpoint{Addr: netip.MustParseAddrPort("127.0.0.1:9"), Weight: 1, Health: words.Healthy},
		Probe:    words.Probe{Kind: words.ProbeHTTP, Path: words.DefaultHealthPath},
	}))(t)}
}

// next returns the name of another one, and its claimed gossip address.
func (c *crowd) next() (string, netip.AddrPort) {
	c.n++
	return uuid.NewString(), netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 1, byte(c.n >> 8), byte(c.n)}), 9)
}

// packets sends n of them to an address, each in its own packet.
func (c *crowd) packets(t *testing.T, pool, to string, key []byte, n int) {
	t.Helper()
	conn := mustFunc(net.Dial("udp", to))(t)
	defer conn.Close()
	for i := range n {
		name, at := c.next()
		_, _ = conn.Write(mustFunc(swimwire.Sealed(pool, key, swimwire.Alive(pool, name, at, 1, c.meta)))(t))
		if i%100 == 0 {
			time.Sleep(time.Millisecond) // Pacing the packets keeps the receive buffer from dropping most of them.
		}
	}
}

// join sends n of them to an address in one stream.
func (c *crowd) join(t *testing.T, pool, to string, key []byte, n int) {
	t.Helper()
	var listed [][]byte
	for range n {
		name, at := c.next()
		listed = append(listed, swimwire.Listed(name, at, 1, c.meta))
	}
	stream := mustFunc(swimwire.PushPull(pool, key, listed...))(t)
	conn := mustFunc(net.Dial("tcp", to))(t)
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(waitTimeout))
	_, _ = conn.Write(stream)
	if got := mustFunc(io.ReadAll(conn))(t); len(got) < 100 { // its own state, encrypted
		t.Fatalf("the join is answered by %q", got)
	}
}

// The attacker has the pool's key. Members stay in service, an operator's override reaches Envoy, and
// the API answers.
func TestFloodOfJoinsWithTheKeyRemovesNoMember(t *testing.T) {
	t.Parallel()
	const most = 200
	h, s := newHarness(t), newSecrets(t)
	h.eds(append(s.server(), "--max-members", fmt.Sprint(most))...)
	h.envoy(envoy.GRPC, "--no-retries")
	one, two := h.upstream(s.wary()...), h.upstream(s.member()...)
	h.awaitUpstreams(one, two)
	before := mustFunc(h.metric(testContext(t, waitTimeout), "process_resident_memory_bytes"))(t)

	load := h.load()
	c := newCrowd(t, h.Service)
	for weight := range 10 {
		c.packets(t, h.Pool, h.Addresses.Gossip, s.raw, 1_000)
		h.alive(most)
		c.join(t, h.Pool, h.Addresses.Gossip, s.raw, 1_000)
		h.override(200, "PATCH", one.ID, fmt.Sprintf(`{"load_balancing_weight":%d}`, 2+weight))
	}
	h.awaitWeight(one, 11)
	h.refusedByGossip("members", 5_000)
	h.alive(most)
	h.assertNoFailures(load)
	h.awaitUpstreams(one, two)
	if after := mustFunc(h.metric(testContext(t, waitTimeout), "process_resident_memory_bytes"))(t); after > before+200<<20 {
		t.Errorf("memory went from %.0f to %.0f bytes", before, after)
	}
}

// alive fails the test if the EDS server knows more than n live members.
func (h *harness) alive(most int) {
	h.t.Helper()
	var got struct{ Members []struct{ Liveness string } }
	must(h.t, 0, h.API.Get(testContext(h.t, waitTimeout), "/members", &got))
	n := 0
	for _, m := range got.Members {
		if m.Liveness == string(words.Alive) {
			n++
		}
	}
	if n > most {
		h.t.Errorf("%d members are alive, want at most %d", n, most)
	}
}
