package resources

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/aperture"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// If a service has an aperture, each stream receives only a subset of its endpoints, called the stream's part, and most
// changes do not affect a given part. Finding out takes about 0.2 ms per stream for 10,000 endpoints, which is too slow
// for the registry's goroutine, so that goroutine only queues the streams. A worker goroutine then marks the service
// stale for the streams whose part has changed, and records that the other streams are still up to date.

// population is the set of a service's streams that prefer the same endpoints, and therefore have parts of the same
// size.
type sizedCrowd struct {
	aperture.Population              // Guarded by Cache.mu.
	size                atomic.Int64 // The size of the streams' parts, or 0 for all endpoints.
}

// partSubscription is a stream's subscription to a service that has parts.
type seat struct {
	watcher *Watcher
	name    string
	crowd   *sizedCrowd

	// Guarded by Cache.mu.
	queued  bool
	hurries bool // True if the queued change must not be delayed.

	last atomic.Pointer[collected]
}

// collectedPart describes the part that a stream collected last.
type collected struct {
	print    uint64
	settings assignment.Settings
	item     ledger.Item
}

// compareQueue holds the subscriptions whose part may have changed. All fields except worker are guarded by Cache.mu.
type queue struct {
	first, seats []*seat // The urgent list is processed first. A subscription may be in both lists.
	runs         bool
	closed       bool
	working      sync.WaitGroup
}

// populationKey returns the key of the population that w belongs to. Clients that prefer their own zone are the only
// users of that zone's endpoints, so they form a separate population.
func crowdOf(w *Watcher, a *assignment.Assignment) zoneaware.Client {
	at := zoneaware.Client{Scope: cmp.Or(a.Near, w.At.Scope), Locality: w.At.Locality}
	switch {
	case !at.Prefers():
		return zoneaware.Client{}
	case at.Scope == zoneaware.Region:
		at.Zone = ""
	}
	return at
}

// partSubscription returns w's part subscription for a service, or nil.
func (w *Watcher) seat(name string) *seat {
	if s, seated := w.seats.Load(name); seated {
		return s.(*seat)
	}
	return nil
}

// partSubscription is like Watcher.partSubscription, but fast for a service without parts. The receiver may be nil. The
// caller must hold Cache.mu.
func (e *entry) seat(w *Watcher) *seat {
	if e == nil || e.crowds == nil {
		return nil
	}
	return w.seat(e.current.Name)
}

// addPartSubscription gives w a part subscription if the service has parts. It skips a client that may not read the
// service, because that client uses none of the endpoints. It also skips a client that selects on additional tags,
// because its part might lack the values that it needs. The caller must hold Cache.mu and call resizeParts afterwards.
func (e *entry) sit(w *Watcher) {
	if w.Who == 0 || !e.current.HasParts() || w.client.Denied(e.current.Name) != "" || !w.Uses.SelectsOnly(e.current.Aperture.Tags) {
		return
	}
	key := crowdOf(w, e.current.Assignment)
	if e.crowds == nil {
		e.crowds = make(map[zoneaware.Client]*sizedCrowd, 1)
	}
	if e.crowds[key] == nil {
		e.crowds[key] = new(sizedCrowd)
	}
	e.crowds[key].Join(w.Who)
	w.seats.Store(e.current.Name, &seat{watcher: w, name: e.current.Name, crowd: e.crowds[key]})
}

// joinPopulation adds w to a population of the service, if the service has parts. The caller must hold mu.
func (c *Cache) enter(e *entry, w *Watcher) {
	e.sit(w)
	if s := e.seat(w); s != nil {
		c.resize(e, s.crowd)
	}
}

// leavePopulation undoes joinPopulation. The caller must hold mu.
func (c *Cache) exit(e *entry, w *Watcher) {
	s := e.seat(w)
	if s == nil {
		return
	}
	w.seats.Delete(s.name)
	if s.crowd.Leave(w.Who) {
		delete(e.crowds, crowdOf(w, e.current.Assignment))
		return
	}
	c.resize(e, s.crowd)
}

// updatePopulations adjusts the populations of a service after its assignment has changed from before. The caller must
// hold mu.
func (c *Cache) reseat(e *entry, before *assignment.Assignment) {
	if parted := e.current.HasParts(); parted != before.HasParts() || parted && before.Near != e.current.Near {
		e.crowds = nil
		for _, w := range e.watchers {
			w.seats.Delete(before.Name)
			e.sit(w)
		}
	}
	for _, of := range e.crowds {
		c.resize(e, of)
	}
}

// resizeParts recomputes a population's part size from the numbers of clients and endpoints. If the size changes, it
// queues the population's subscriptions for comparison. The caller must hold mu.
func (c *Cache) resize(e *entry, of *sizedCrowd) {
	size := int64(of.PartSize(e.current.Aperture.Size, len(e.current.Endpoints)))
	if of.size.Swap(size) == size {
		return
	}
	for _, w := range e.watchers {
		if s := e.seat(w); s != nil && s.crowd == of {
			c.enqueue(s, true)
		}
	}
}

// enqueue schedules a comparison of the subscription's current part with the part that its client has. The caller must
// hold mu.
func (c *Cache) enqueue(s *seat, canWait bool) {
	q := &c.queue
	switch {
	case q.closed:
		return
	case !canWait && !s.hurries:
		q.first = append(q.first, s)
	case !s.queued:
		q.seats = append(q.seats, s)
	}
	if s.queued, s.hurries = true, s.hurries || !canWait; !q.runs {
		q.runs = true
		q.working.Go(c.work)
	}
}

// runComparisons processes the queue until it is empty.
func (c *Cache) work() {
	for {
		t, some := c.dequeue()
		if !some {
			return
		}
		w := t.watcher
		c.compare(t, w.item(t.current.after(w.client.AckedSeq(t.name), w.NoPanic)))
		c.compared()
	}
}

// comparison is a dequeued subscription, together with the state of its service at that moment.
type turn struct {
	*seat
	current *resource
	seq     uint64
	canWait bool
}

// dequeue returns the next comparison, or false if the queue is empty.
func (c *Cache) dequeue() (t turn, some bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := &c.queue
	for _, list := range []*[]*seat{&q.first, &q.seats} {
		for len(*list) > 0 && !q.closed {
			s := (*list)[0]
			if *list = (*list)[1:]; s.queued {
				t = turn{s, c.current(s.name), c.seq, !s.hurries}
				s.queued, s.hurries = false, false
				return t, true
			}
		}
	}
	q.first, q.seats, q.runs = nil, nil, false
	return turn{}, false
}

// compare marks the service stale for the stream, unless the client already has the desired part.
func (c *Cache) compare(t turn, due ledger.Item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := t.watcher
	if !c.entries[t.name].watched(w) {
		return
	}
	// If the subscription has been replaced, desired may have the wrong size.
	if w.seat(t.name) != t.seat || !w.client.SetDesired(due, t.seq) {
		w.mark(t.name, t.canWait, nil)
		c.fire(w)
	}
}

// stopComparisons closes the queue and waits for the worker.
func (c *Cache) endQueue() {
	defer c.queue.working.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue.closed = true
}

// part returns the client's part of a, or false if the client receives all endpoints.
func (w *Watcher) part(a *assignment.Assignment) (assignment.Part, bool) {
	if !a.HasParts() {
		return assignment.Part{}, false
	}
	s := w.seat(a.Name)
	if s == nil {
		return assignment.Part{}, false
	}
	size := int(s.crowd.size.Load())
	if size == 0 {
		return assignment.Part{}, false
	}
	p, err := a.Part(w.Who, size)
	return p, err == nil // On error, fall back to the whole assignment, which reports the same error.
}

// desiredItem describes what w's client should have of a. The version is empty if that is a part that the stream has
// not collected yet. The caller must not hold Cache.mu.
func (w *Watcher) item(a *assignment.Assignment) ledger.Item {
	p, some := w.part(a)
	s := w.seat(a.Name)
	if s == nil || !some || w.client.Denied(a.Name) != "" {
		return ledger.Item{Name: a.Name, Version: w.version(a)}
	}
	if last := s.last.Load(); last != nil && last.print == p.Fingerprint() && last.settings.Equal(a.Settings) {
		return last.item
	}
	return ledger.Item{Name: a.Name, Part: &addresses{p.Endpoints()}}
}

// collect returns a as w's client receives it. If the client has a part subscription, collect also returns the set of
// endpoints.
func (w *Watcher) collect(a *assignment.Assignment) (*assignment.Assignment, ledger.Part) {
	if !a.HasParts() {
		return w.view(a), nil
	}
	p, some := w.part(a)
	s := w.seat(a.Name)
	if s == nil {
		return w.view(a), nil
	}
	if !some {
		return w.view(a), &addresses{a.Endpoints}
	}
	view := w.view(p.Assignment())
	item := ledger.Item{Name: a.Name, Version: view.Version(), Part: &addresses{view.Endpoints}}
	s.last.Store(&collected{p.Fingerprint(), a.Settings, item})
	return view, item.Part
}

// partEndpoints holds the endpoints of a part, sorted by address.
type addresses struct{ sorted []assignment.Endpoint }

// Has implements ledger.Part.
func (p *addresses) Has(addr netip.AddrPort) bool {
	_, has := slices.BinarySearchFunc(p.sorted, addr, func(h assignment.Endpoint, a netip.AddrPort) int { return h.Addr.Compare(a) })
	return has
}
