package membersync

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestManyThatLeaveAtOnceDoNotWaitForTheirReceipts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const members = 30 * maxConcurrentSends
		snap := largeSnapshot(members)
		for _, m := range snap.Members {
			m.Endpoint.Health = fleet.Draining
		}
		var sent atomic.Int32
		l := ledger.New(10, 10)
		r := NewReceipts(l.ServiceAcks, l.Progressed(), func(*fleet.Member, fleet.Receipt) error {
			time.Sleep(5 * time.Millisecond)
			sent.Add(1)
			return nil
		}, nothingInFlight, noGaps, func(string, time.Duration) {}, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { r.Run(ctx) })
		r.Update(snap)
		time.Sleep(time.Second / 2)
		if n := sent.Load(); n != members {
			t.Errorf("%d of %d have their receipt", n, members)
		}
		cancel()
		running.Wait()
	})
}
