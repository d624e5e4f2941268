package resources

import "time"

// Every change to a large service keeps its clients busy for a while, because Envoy parses all endpoints again on its
// main thread, which takes a quarter of a second for 10,000. After a client has applied such an update, it therefore
// gets a cooldown, during which changes that can wait are coalesced into one response. Removing an endpoint and adding
// the first endpoint of a service are never delayed.

// startCooldown delays non-urgent changes for d. It is called when w's client has acknowledged a response.
func (w *Watcher) startCooldown(d time.Duration) {
	if d > 0 {
		w.cooldownEnd = time.Now().Add(d)
	}
}

// deferForCooldown reports whether everything that w has to collect should wait for its cooldown to end. If so, it
// schedules another check for that time. The caller must hold mu.
func (c *Cache) deferForCooldown(w *Watcher, now time.Time) bool {
	if w.urgent || w.mustRespond || !now.Before(w.cooldownEnd) {
		return false
	}
	if w.cooldownTimer == nil {
		w.cooldownTimer = time.AfterFunc(w.cooldownEnd.Sub(now), func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			w.cooldownTimer = nil
			if _, open := c.watchers[w]; open {
				c.notifyIfDue(w)
			}
		})
	}
	return true
}
