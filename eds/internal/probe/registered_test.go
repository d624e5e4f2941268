package probe

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// An endpoint that accepts connections but hangs is marked silent even if another server reaches it.
func TestUnreachableEndpointStaysInServiceIfAnotherEDSServerReachesIt(t *testing.T) {
	for name, tt := range map[string]struct {
		fault       func(*host)
		peerReaches bool
		want        Verdict
	}{
		"only this server is cut off":       {func(h *host) { h.partitioned = true }, true, Contradicted},
		"no server reaches it":              {func(h *host) { h.partitioned = true }, false, Silent},
		"its kernel accepts while it hangs": {func(h *host) { h.frozen = true }, true, Silent},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTestbed(t, 1, 0)
				defer s.stop()
				synctest.Wait()
				s.p.opts.ReachedByPeer = func(context.Context, Target) bool { return tt.peerReaches }
				target := &s.targets[0]
				target.Kind, target.Gossip, target.ThirdParty, target.Registered = fleet.ProbeHTTP, netip.AddrPort{}, true, true
				s.watch(*target)
				s.pass(5 * time.Second)
				s.want(0, Good)
				s.port(0).set(tt.fault)
				s.pass(10 * time.Second)
				for range 30 {
					s.want(0, tt.want)
					s.pass(time.Second)
				}
			})
		})
	}
}
