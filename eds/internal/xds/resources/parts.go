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

// Of a service with an aperture each stream has a part, and most changes are in the parts of others. To find that
// out takes some 0.2 ms for each stream with 10,000 endpoints, which the registry's goroutine does not wait for: it puts the streams in a
// queue. Another goroutine marks the name stale with those whose part has changed, and notes of the others that what they
// have is current.

// sizedCrowd is the streams of a service that prefer the same endpoints.
type sizedCrowd struct {
	aperture.Population              // guarded by cache.mu
	size                atomic.Int64 // of their parts; 0 for all endpoints
}

// seat is the place of a stream in a crowd.
type seat struct {
	watcher *Watcher
	name    string
	crowd   *sizedCrowd

	// Guarded by cache.mu.
	queued  bool
	hurries bool // what it is queued for cannot wait

	last atomic.Pointer[collected]
}

// collected is the part that a stream has collected last.
type collected struct {
	print    uint64
	settings assignment.Settings
	item     ledger.Item
}

// queue is the seats whose part may have changed. It is guarded by cache.mu, but for working.
type queue struct {
	first, seats []*seat // those that cannot wait, and the others; one may be in both
	runs         bool
	closed       bool
	working      sync.WaitGroup
}

// crowdOf returns the key of the crowd of w: clients that prefer their zone are the only ones of its endpoints.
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

// seat returns that of w for a service; nil where it has none.
func (w *Watcher) seat(name string) *seat {
	if s, seated := w.seats.Load(name); seated {
		return s.(*seat)
	}
	return nil
}

// seat is the same, and quick for a service without parts; e may be nil. The caller holds mu.
func (e *entry) seat(w *Watcher) *seat {
	if e == nil || e.crowds == nil {
		return nil
	}
	return w.seat(e.current.Name)
}

// sit gives w a seat, if the service has parts. A client that may not read it is no client of its endpoints, and one that chooses by
// further tags might find none of their values in its part. The caller holds mu, and calls resize.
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

// enter has w join the crowd of a service, if there is one. The caller holds mu.
func (c *Cache) enter(e *entry, w *Watcher) {
	e.sit(w)
	if s := e.seat(w); s != nil {
		c.resize(e, s.crowd)
	}
}

// exit is the opposite.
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

// reseat follows a change of a service, which was as before says. The caller holds mu.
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

// resize has the parts of a crowd follow how many its clients and the endpoints are. The caller holds mu.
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

// enqueue has the part of a seat compared with what its client has. The caller holds mu.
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

// work empties the queue.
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

// turn is a seat, and what was current of its service when it left the queue.
type turn struct {
	*seat
	current *resource
	seq     uint64
	canWait bool
}

// dequeue returns the next turn.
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

// compare has the stream of a seat collect its part unless it has that already.
func (c *Cache) compare(t turn, due ledger.Item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := t.watcher
	if !c.entries[t.name].watched(w) {
		return
	}
	if w.seat(t.name) != t.seat || !w.client.SetDesired(due, t.seq) { // due may be by the size of another seat
		w.mark(t.name, t.canWait, nil)
		c.fire(w)
	}
}

// endQueue stops the comparisons.
func (c *Cache) endQueue() {
	defer c.queue.working.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue.closed = true
}

// part returns what the client of w has of a; false where that is all of it.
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
	return p, err == nil // the whole has the same error
}

// item returns what the client of w is to have of a; without a version where that is a part which it has not collected. Do not call
// it with the cache locked.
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

// collect returns what the client of w receives of a, and which endpoints these are if it has a seat.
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

// addresses are those of a part.
type addresses struct{ sorted []assignment.Endpoint }

// Has implements ledger.Part.
func (p *addresses) Has(addr netip.AddrPort) bool {
	_, has := slices.BinarySearchFunc(p.sorted, addr, func(h assignment.Endpoint, a netip.AddrPort) int { return h.Addr.Compare(a) })
	return has
}
