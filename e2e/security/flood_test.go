package security

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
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
	return &crowd{meta: must.Get(words.Encode(words.Member{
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
	conn := must.Get(net.Dial("udp", to))(t)
	defer conn.Close()
	for i := range n {
		name, at := c.next()
		_, _ = conn.Write(must.Get(swimwire.Sealed(pool, key, swimwire.Alive(pool, name, at, 1, c.meta)))(t))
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
	stream := must.Get(swimwire.PushPull(pool, key, listed...))(t)
	conn := must.Get(net.Dial("tcp", to))(t)
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(harness.Timeout))
	_, _ = conn.Write(stream)
	if got := must.Get(io.ReadAll(conn))(t); len(got) < 100 { // its own state, encrypted
		t.Fatalf("the join is answered by %q", got)
	}
}

// The attacker has the pool's key. Members stay in service, an operator's override reaches Envoy, and
// the API answers.
func TestFloodOfJoinsWithTheKeyRemovesNoMember(t *testing.T) {
	harness.Parallel(t)
	const most = 200
	h, s := harness.New(t), newSecrets(t)
	h.AddEDS(append(s.server(), "--max-members", fmt.Sprint(most))...)
	h.AddEnvoy(envoy.GRPC, "--no-retries")
	one, two := h.AddUpstream(s.wary()...), h.AddUpstream(s.member()...)
	h.AwaitUpstreams(one, two)
	before := must.Get(harness.Metric(harness.Context(t), h.API, "process_resident_memory_bytes"))(t)

	load := h.StartLoad()
	c := newCrowd(t, h.Service)
	for weight := range 10 {
		c.packets(t, h.Pool, h.Addresses.Gossip, s.raw, 1_000)
		assertMaxLiveMembers(h, most)
		c.join(t, h.Pool, h.Addresses.Gossip, s.raw, 1_000)
		h.RequestOverride(200, "PATCH", one.ID, fmt.Sprintf(`{"load_balancing_weight":%d}`, 2+weight))
	}
	h.AwaitWeight(one, 11)
	refusedByGossip(h, "members", 5_000)
	assertMaxLiveMembers(h, most)
	h.AssertNoFailures(load)
	h.AwaitUpstreams(one, two)
	if after := must.Get(harness.Metric(harness.Context(t), h.API, "process_resident_memory_bytes"))(t); after > before+200<<20 {
		t.Errorf("memory went from %.0f to %.0f bytes", before, after)
	}
}

// assertMaxLiveMembers fails the test if the EDS server knows more than n live members.
func assertMaxLiveMembers(h *harness.Fleet, most int) {
	h.T.Helper()
	var got struct{ Members []struct{ Liveness string } }
	must.NoError(h.T, h.API.Get(harness.Context(h.T), "/members", &got))
	n := 0
	for _, m := range got.Members {
		if m.Liveness == string(words.Alive) {
			n++
		}
	}
	if n > most {
		h.T.Errorf("%d members are alive, want at most %d", n, most)
	}
}
