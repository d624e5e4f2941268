package registry

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// crashesOf returns what a member has reported about its application's crashes, or nil. A report about restarts is
// obsolete once the member that performs them is gone.
func crashesOf(m *fleet.Member) *fleet.Crashes {
	isRestarting := m.Liveness == fleet.Alive && !m.Crashes.IsBeforeDrain()
	if isRestarting || m.Crashes.IsFinal() {
		return m.Crashes
	}
	return nil
}

// describeState describes what was observed about ep, including any recent crashes of its application.
func (ep *Endpoint) describeState() string {
	switch {
	case ep.Crashes == nil:
		return ep.describeEvidence()
	case ep.Crashes.Final, ep.State == StateUnhealthy && ep.healthDetail == "": // The crash is the reason for the state.
		return DescribeCrashes(ep.Crashes)
	default:
		return ep.describeEvidence() + "; " + DescribeCrashes(ep.Crashes)
	}
}

// DescribeCrashes gives the exit code and the number of restarts of an endpoint's application.
func DescribeCrashes(c *fleet.Crashes) string {
	text := fmt.Sprintf("its application exited with code %d", c.ExitCode)
	if c.StartTimedOut {
		text = fmt.Sprintf("its application was stopped because it did not become healthy in time (exit code %d)", c.ExitCode)
	}
	switch {
	case c.Final && c.Restarts > 0:
		text += " after " + plural.Count(c.Restarts, "restart")
	case c.Final:
	case c.Restarts > 0:
		text += ", and rollcall run has restarted it " + plural.Count(c.Restarts, "time")
	default:
		text += ", and rollcall run is about to restart it"
	}
	if c.NeverHealthy {
		text += "; it has never passed its health check"
	}
	if c.LastCheck != "" {
		text += "; the last check failed: " + sanitize.Clean(c.LastCheck)
	}
	return text
}
