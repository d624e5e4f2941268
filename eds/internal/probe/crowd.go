package probe

// timeoutCounts counts the endpoints that are expected to answer, and how many of them are slow. A watcher uses it to
// tell a failure of its own endpoint from a problem that affects all of them.
type crowd struct{ all, late, overdue, troubled int }

// timeoutStatus is one endpoint's contribution to timeoutCounts.
type place struct {
	counted bool
	late    bool // A probe timed out recently.
	overdue bool // The pending response is taking longer than usual for this endpoint.
}

// isSlow reports whether the endpoint shows signs of packet loss. Overdue responses count too, because timeouts grow
// while other endpoints are slow, so the probe may not have timed out yet.
func (p place) troubled() bool { return p.late || p.overdue }

// update replaces an endpoint's old status with its new one.
func (c *crowd) move(from, to place) {
	c.all += count(to.counted) - count(from.counted)
	c.late += count(to.late) - count(from.late)
	c.overdue += count(to.overdue) - count(from.overdue)
	c.troubled += count(to.troubled()) - count(from.troubled())
}

// without returns the counts without the endpoint whose status is self.
func (c *crowd) others(self place) crowd {
	others := *c
	others.move(self, place{})
	return others
}

// slowShare returns the fraction of the other endpoints that are slow, excluding the one whose status is self.
func (c *crowd) share(self place) float64 {
	others := c.others(self)
	if others.all == 0 {
		return 0
	}
	return float64(others.troubled) / float64(others.all)
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
