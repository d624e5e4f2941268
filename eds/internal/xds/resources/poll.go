package resources

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// Lookup returns the current assignments for names, in the given variant. prior is the version that the client already
// has, or "". The result is false if the assignments must not be sent yet.
func (c *Cache) Lookup(names []string, prior string, form Form) (Push, bool) {
	p, settled := c.find(names, prior)
	p.view = form.of
	if settled {
		p.choose(func(r *resource) *assignment.Assignment { return r.Assignment })
	}
	return p, settled
}

// Endpoints returns the endpoints of a service that are not leaving. The result is false if they must not be sent yet.
func (c *Cache) Endpoints(service string) ([]assignment.Endpoint, bool) {
	p, settled := c.find([]string{service}, "")
	if !settled {
		return nil, false
	}
	return p.resources[0].Endpoints, true
}

func (c *Cache) find(names []string, prior string) (Push, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ready() || c.withholdPoll(names, prior, time.Now()) {
		return Push{}, false
	}
	return c.gather(names), true
}

// WaitForChange returns a channel that is closed as soon as the given variant of name has a version other than version.
// The caller must call stop.
func (c *Cache) Changed(name, version string, form Form) (news <-chan struct{}, stop func()) {
	ended := make(chan struct{})
	w := NewWatcher(waiter{})
	w.Names, w.Form = NamesOf([]string{name}), form
	c.Watch(w, Interest{Add: []string{name}, Initial: map[string]string{name: version}}, func() { close(ended) })
	return ended, func() { c.Forget(w) }
}

// longPollState is the ClientState of a long poll. It tracks nothing, because departures wait only for streams.
type waiter struct{}

func (waiter) MarkCurrent(uint64, []ledger.Item) {}

func (waiter) Advance(string, string, uint64) bool { return true }

func (waiter) SetDesired(ledger.Item, uint64) bool { return true }

func (waiter) AckedSeq(string) uint64 { return 0 }

func (waiter) Denied(string) string { return "" }
