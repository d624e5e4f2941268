package registry

import (
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// maxPlannedMaintenance limits how long a pin excuses 5xx responses, because the pin may have been forgotten, or may lead to
// an application that only looks like a page.
const maxPlannedMaintenance = 12 * time.Hour

// ShowsPage reports whether s is pinned only to addresses that are neither registered nor probed, which is how an operator
// shows a maintenance page.
func (s *Service) ShowsPage() bool {
	if !s.HasFixedList() || s.List == nil {
		return false
	}
	hasServed := false
	for _, ep := range s.Endpoints {
		if ep.Source != Manual {
			continue
		}
		isContainer := agentproto.ContainerKey(ep.Tags) != ""
		// A listed address keeps the state of a member that has gone from it.
		isRegistered := len(s.EndpointsAt(ep.Addr)) > 1 || ep.State != StateUnprobed
		if ep.Probe || isContainer || isRegistered {
			return false
		}
		hasServed = hasServed || ep.Served
	}
	return hasServed
}

// PlannedMaintenanceLeft returns for how much longer the 5xx responses of a maintenance page are expected. It is zero if s
// shows no page, or if its pin has no expiry.
func (s *Service) PlannedMaintenanceLeft(now time.Time) time.Duration {
	if !s.ShowsPage() || s.List.Until.IsZero() {
		return 0
	}
	untilExpiry := s.List.EndsAt(now).Sub(now)
	untilLimit := maxPlannedMaintenance - now.Sub(s.List.Since)
	return max(0, min(untilExpiry, untilLimit))
}
