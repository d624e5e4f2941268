package registry

import (
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// Consul's maintenance mode makes a member report that it is unhealthy, and the registry decides on that report like on
// any other. The functions here only let readers tell that it is deliberate.

// maintenanceReasonOf returns the reason for a member's maintenance mode, which may be empty, or nil if the mode is off.
func maintenanceReasonOf(m *fleet.Member) *string {
	if !m.Registered.InMaintenance {
		return nil
	}
	return &m.Registered.MaintenanceReason
}

// IsInMaintenance reports whether Consul's maintenance mode keeps ep out of service.
func (ep *Endpoint) IsInMaintenance() bool { return ep.maintenanceReason != nil && !ep.Served }

// MaintenanceReason returns the reason for the maintenance mode of ep, fit for display, or "" if there is none.
func (ep *Endpoint) MaintenanceReason() string {
	if ep.maintenanceReason == nil {
		return ""
	}
	return sanitize.Clean(*ep.maintenanceReason)
}

// describeMaintenance returns the cause of an endpoint in maintenance.
func (ep *Endpoint) describeMaintenance() string {
	if reason := ep.MaintenanceReason(); reason != "" {
		return "in maintenance: " + reason
	}
	return "in maintenance"
}
