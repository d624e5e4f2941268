package status

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// DescribeUnready explains why an endpoint is not registered.
func DescribeUnready(e observed.UnreadyEndpoint, now time.Time) string {
	return fmt.Sprintf(
		"%s %s will not be registered until its health check passes during a PUT; the last attempt, %s ago, failed: %s",
		e.Service, e.Addr, roundDuration(now.Sub(e.Last)), sanitize.Clean(e.Failure))
}

// checkUnready adds notes about endpoints that have never passed their health check, because they appear in no other
// listing.
func (s *statusBuilder) checkUnready(now time.Time, endpoints []observed.UnreadyEndpoint) {
	for i, p := range endpoints {
		s.addNote(1+i, finding.KindUnready, client.Finding{
			Service: p.Service,
			Name:    p.Addr.String(),
			Since:   p.Since,
			Text:    DescribeUnready(p, now),
		})
	}
}
