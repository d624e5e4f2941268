package probe

// timeoutCounts counts the endpoints that are expected to answer, and how many of them are slow. A watcher uses it to
// tell a failure of its own endpoint from a problem that affects all of them.
type timeoutCounts struct{ total, timedOut, overdue, slow int }

// timeoutStatus is one endpoint's contribution to timeoutCounts.
type timeoutStatus struct {
	// The endpoint is expected to answer, because it is not known to be down.
	counted  bool
	timedOut bool // A probe timed out recently.
	overdue  bool // The pending response is taking longer than usual for this endpoint.
}

// isSlow reports whether the endpoint shows signs of packet loss. Overdue responses count too, because timeouts grow
// while other endpoints are slow, so the probe may not have timed out yet.
func (s timeoutStatus) isSlow() bool { return s.timedOut || s.overdue }

// update replaces an endpoint's old status with its new one.
func (c *timeoutCounts) update(oldStatus, newStatus timeoutStatus) {
	c.total += boolToInt(newStatus.counted) - boolToInt(oldStatus.counted)
	c.timedOut += boolToInt(newStatus.timedOut) - boolToInt(oldStatus.timedOut)
	c.overdue += boolToInt(newStatus.overdue) - boolToInt(oldStatus.overdue)
	c.slow += boolToInt(newStatus.isSlow()) - boolToInt(oldStatus.isSlow())
}

// without returns the counts without the endpoint whose status is self.
func (c *timeoutCounts) without(self timeoutStatus) timeoutCounts {
	others := *c
	others.update(self, timeoutStatus{})
	return others
}

// slowShare returns the fraction of the other endpoints that are slow, excluding the one whose status is self.
func (c *timeoutCounts) slowShare(self timeoutStatus) float64 {
	others := c.without(self)
	if others.total == 0 {
		return 0
	}
	return float64(others.slow) / float64(others.total)
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
