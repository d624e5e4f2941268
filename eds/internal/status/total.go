package status

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// Total returns the number of endpoints that s should have, as in "2 of 3 are in service". A Snapshot stops listing a dead
// endpoint within seconds, so Total adds those that have not been replaced, for as long as their loss can be a problem.
func (l Losses) Total(s *registry.Service, now time.Time) int { return l.TotalAfter(s, s, now) }

// TotalAfter is like Total for next, which is what an operator's change would make of the current service.
func (l Losses) TotalAfter(current, next *registry.Service, now time.Time) int {
	_, listed := next.Count()
	loss := l.ByService[current.Name]
	if loss == nil || now.Sub(loss.Since) >= lossProblemPeriod {
		return listed
	}
	stillMissing := loss.PreviousSize - len(workingEndpoints(current))
	replaced := max(0, len(loss.LostAddrs)-stillMissing)
	return listed + max(0, len(l.Departed(next, now))-replaced)
}
