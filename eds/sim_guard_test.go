package eds

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/gossip"
)

// The guard keeps endpoints in service when most of them time out at once. An operator releases it to confirm their death.
func TestLiftingTheMassRemovalGuardRemovesUnreachableEndpointsImmediately(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		var fleet []*gossip.Pool
		for range 10 {
			fleet = append(fleet, w.upstream(s.pool))
		}
		w.within(10*time.Second, "all 10 are served", func() bool { return served(s.Snapshot()) == 10 })
		for _, p := range fleet[:6] {
			at := p.Self().Gossip
			w.net.Cut(at)
			w.endpoints.set(func() { w.endpoints.unreachable[at.Addr()] = true })
		}
		time.Sleep(time.Minute)
		if held, err := s.ReleaseGuard(t.Context(), service); !held || err != nil {
			t.Errorf("ReleaseGuard returned %v, %v, want true, nil", held, err)
		}
		if n := served(s.Snapshot()); n != 4 {
			t.Errorf("%d endpoints are served when ReleaseGuard returns, want 4", n)
		}
		if held, err := s.ReleaseGuard(t.Context(), service); held || err != nil {
			t.Errorf("the second ReleaseGuard returned %v, %v, want false, nil", held, err)
		}
	})
}
