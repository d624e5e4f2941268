package roster_test

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
)

func (w *world) isSilent() bool {
	servers := w.Servers()
	return len(servers) > 0 && time.Now().Before(servers[0].SilentUntil)
}

func TestOnlyALostServerIsSilent(t *testing.T) {
	for name, tt := range map[string]struct {
		events func(*world)
		want   bool
	}{
		"it runs":             {func(*world) {}, false},
		"it has shut down":    {func(w *world) { w.stop(2) }, false},
		"it is lost":          {func(w *world) { w.kill(2) }, true},
		"it was dismissed":    {func(w *world) { w.kill(2); w.dismiss() }, false},
		"it is lost too long": {func(w *world) { w.kill(2); time.Sleep(roster.SilencePeriod) }, false},
		"this server was down, and starts without reaching it": {func(w *world) { time.Sleep(time.Hour); w.restart() }, true},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			if tt.events(w); w.isSilent() != tt.want {
				t.Errorf("%s: silent is %v, want %v", name, !tt.want, tt.want)
			}
		})
	}
}

func TestLostServerIsNotSilentWhileItRefusesConnections(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.kill(2)
		var refuses atomic.Bool
		go w.WatchLost(t.Context(), func(_ context.Context, addr netip.AddrPort) bool { return addr == address(2) && refuses.Load() })
		for _, isRefusing := range []bool{false, true, false} {
			refuses.Store(isRefusing)
			time.Sleep(3 * time.Second)
			if w.isSilent() == isRefusing {
				t.Errorf("while refusing is %v, silent is the same", isRefusing)
			}
		}
	})
}
