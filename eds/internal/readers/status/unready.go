package status

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// UnreadyEndpoint is an endpoint that tries to register over HTTP but fails its first health check.
type UnreadyEndpoint struct {
	Service     string
	Addr        netip.AddrPort
	Failure     string
	Since, Last time.Time // The times of its first and latest registration attempts.
}

// Describe explains why the endpoint is not registered.
func (e UnreadyEndpoint) Describe(now time.Time) string {
	return fmt.Sprintf(
		"%s %s will not be registered until its health check passes during a PUT; the last attempt, %s ago, failed: %s",
		e.Service, e.Addr, roundDuration(now.Sub(e.Last)), sanitize.Clean(e.Failure))
}

// checkUnready adds notes about endpoints that have never passed their health check, because they appear in no other
// listing.
func (s *statusBuilder) checkUnready(now time.Time, endpoints []UnreadyEndpoint) {
	for i, p := range endpoints {
		s.addNote(1+i, finding.KindUnready, client.Finding{
			Service: p.Service,
			Name:    p.Addr.String(),
			Since:   p.Since,
			Text:    p.Describe(now),
		})
	}
}
