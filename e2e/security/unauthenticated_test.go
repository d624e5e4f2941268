package security

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

// beginning is the start of an encrypted message with its length. memberlist 0.7.0 reads the whole
// message before it decrypts it.
func beginning(fleet string, size int) []byte {
	b := append([]byte{244, byte(len(fleet))}, fleet...)
	return append(b, 10, byte(size>>24), byte(size>>16), byte(size>>8), byte(size))
}

// The attacker has no key. It begins large messages, and opens connections without sending data.
func TestUnauthenticatedGossipConnectionsCostLittleAndBlockNoMember(t *testing.T) {
	harness.Parallel(t)
	s := newSecrets(t)
	m := harness.NewFaultMachines(t, scenarios.Options{MemberFlags: s.member(), SpareHosts: 2}, 2)
	const stranger, newcomer = 3, 4
	const rss = "process_resident_memory_bytes"
	before := must.Get(harness.Metric(harness.Context(t), m.API, rss))(t)

	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	var attack sync.WaitGroup
	defer attack.Wait()
	defer cancel()
	dial := m.Net.Dialer(stranger)
	connect := func(message []byte) {
		conn, err := dial(ctx, "tcp", net.JoinHostPort(m.Net.Addr(0), "7946"))
		if err != nil {
			return
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		_, _ = conn.Write(message)
		_, _ = conn.Read(make([]byte, 1)) // until it is closed
	}
	const large = 20 << 20
	message := append(beginning("rollcall", large), make([]byte, large-1)...)
	for i := range 340 {
		text := message
		if i >= 40 {
			text = nil
		}
		attack.Go(func() {
			for ctx.Err() == nil {
				connect(text)
			}
		})
	}
	// The newcomer must join while the server is at its connection limit.
	harness.Eventually(t, func(ctx context.Context) error {
		n, err := harness.Metric(ctx, m.API, `rollcall_gossip_refused_total{cause="connections"}`)
		if err == nil && n == 0 {
			err = fmt.Errorf("no connection was refused")
		}
		return err
	})
	must.NoError(t, m.StartUpstream(newcomer, "--join", m.Net.Addr(0)+":7946"))
	must.Get(m.AwaitEndpointCount(ctx, 3))(t) // while the attack lasts
	most := 0.0
	for range 20 {
		most = max(most, must.Get(harness.Metric(ctx, m.API, rss))(t))
		time.Sleep(50 * time.Millisecond) // Memory is sampled over one second.
	}
	if most > before+300<<20 {
		t.Errorf("memory went from %.0f to %.0f bytes", before, most)
	}
	t.Logf("memory went from %.0f to %.0f MB", before/1e6, most/1e6)
	harness.AssertKeepsEndpoints(t, m, time.Second)
}
