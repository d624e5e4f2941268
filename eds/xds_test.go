package eds

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
)

// Without such a peer, the warm-up lasts one lease TTL.
func TestServerWarmUpIsShorterIfAPeerHasRunLongerThanTheLeaseTTL(t *testing.T) {
	start := time.Unix(10_000, 0)
	for _, tt := range []struct {
		name       string
		ttl        time.Duration
		peerUptime time.Duration // How long another EDS server has been running. Zero if there is none.
		want       time.Duration
	}{
		{"no peer", 30 * time.Second, 0, 30 * time.Second},
		{"no peer and a long TTL", 3 * time.Minute, 0, 3 * time.Minute},
		{"a peer that has run for longer than the TTL", 30 * time.Second, time.Minute, 10 * time.Second},
		{"a peer that has just started", 30 * time.Second, time.Second, 30 * time.Second},
	} {
		until := trustClientsUntil(start, func() regstore.LeaseTerms { return regstore.LeaseTerms{TTL: tt.ttl} }, func(t time.Time) bool {
			return tt.peerUptime > 0 && start.Add(-tt.peerUptime).Before(t)
		})
		if got := until().Sub(start); got != tt.want {
			t.Errorf("%s: the warm-up lasts %s, want %s", tt.name, got, tt.want)
		}
	}
}
