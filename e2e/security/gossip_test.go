package security

import (
	"context"
	"fmt"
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

func refusedByGossip(h *harness.Fleet, cause string, least float64) {
	h.T.Helper()
	h.Eventually("gossip refuses for "+cause, func(ctx context.Context) error {
		n, err := harness.Metric(ctx, h.API, fmt.Sprintf("rollcall_gossip_refused_total{cause=%q}", cause))
		if err == nil && n < least {
			err = fmt.Errorf("%v are counted, want %v", n, least)
		}
		return err
	})
}

func TestFakeMembersAreRefusedAndReplaceNoMember(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--max-members", "200")
	h.AddEnvoy(envoy.GRPC, "--no-retries")
	one := h.AddUpstream()
	h.AwaitUpstreams(one)
	before := must.Get(harness.Metric(harness.Context(t), h.API, "process_resident_memory_bytes"))(t)
	meta := must.Get(words.Encode(words.Member{
		Role: words.RoleUpstream, Version: words.FormatVersion, Started: time.Now(), Service: h.Service,
		Endpoint: words.Endpoint{Addr: netip.MustParseAddrPort("127.0.0.1:9"), Weight: 1, Health: words.Healthy},
		Probe:    words.Probe{Kind: words.ProbeHTTP, Path: words.DefaultHealthPath},
	}))(t)
	conn := must.Get(net.Dial("udp", h.Addresses.Gossip))(t)
	defer conn.Close()

	load := h.StartLoad()
	elsewhere := netip.MustParseAddrPort("127.1.0.1:9")
	_, _ = conn.Write(swimwire.Alive(h.Pool, one.ID, elsewhere, 1000, meta))
	refusedByGossip(h, "conflict", 1)
	sent := 0
	h.Eventually("gossip refuses a thousand members", func(ctx context.Context) error { // those that it has read: a busy server reads few
		for range 1000 {
			at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 1, byte(sent >> 8), byte(sent)}), 9)
			_, _ = conn.Write(swimwire.Alive(h.Pool, uuid.NewString(), at, 1, meta))
			sent++
		}
		n, err := harness.Metric(ctx, h.API, `rollcall_gossip_refused_total{cause="members"}`)
		if err == nil && n < 1000 {
			err = fmt.Errorf("%v of %d are counted", n, sent)
		}
		return err
	})
	h.AssertNoFailures(load)
	h.AwaitUpstreams(one)
	if after := must.Get(harness.Metric(harness.Context(t), h.API, "process_resident_memory_bytes"))(t); after > before+200<<20 {
		t.Errorf("memory went from %.0f to %.0f bytes", before, after)
	}
}
