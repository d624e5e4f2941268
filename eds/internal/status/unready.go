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
	return withText(unreadyFinding(e, now)).Text
}

func unreadyFinding(e observed.UnreadyEndpoint, now time.Time) client.Finding {
	return client.Finding{
		Service: e.Service,
		Name:    e.Addr.String(),
		Since:   e.Since,
		Symptom: fmt.Sprintf("%s %s will not be registered until its health check passes during a PUT", e.Service, e.Addr),
		Advice:  fmt.Sprintf("the last attempt, %s ago, failed: %s", roundDuration(now.Sub(e.Last)), sanitize.Clean(e.Failure)),
	}
}

// checkUnready adds notes about endpoints that have never passed their health check, because they appear in no other
// listing.
func (s *statusBuilder) checkUnready(now time.Time, endpoints []observed.UnreadyEndpoint) {
	for i, p := range endpoints {
		s.addNote(1+i, finding.KindUnready, unreadyFinding(p, now))
	}
}
