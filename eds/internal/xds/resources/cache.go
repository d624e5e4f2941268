package resources

import (
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// Cache holds the current assignments and knows who asked for which. A change
// touches only the watchers of that name: it marks the name stale with each, and
// a watcher collects what is current when its stream is ready for it. So no
// stream waits for a slow one, and what is skipped costs nothing.
//
// It takes the place of go-control-plane's cachev3.Cache; that package's own caches
// either loop on a NACK or encode again for each stream.
type Cache struct {
	// Slept reports whether this process was paused since the latest snapshot; nil: never.
	Slept func() bool

	mu       sync.Mutex // guards what follows and the marked fields of watchers; held for no I/O
	settled  bool
	seq      uint64 // counts updates that changed something; 1 before the first one
	entries  map[string]*entry
	lastID   uint64 // of a watcher
	watchers map[*Watcher]struct{}
	wildcard map[*Watcher]struct{}
	priors   priors
	queue    queue

	compared func() // is called, without mu, after each seat of queue
}

// NewCache returns an empty cache. Before priorsEnd, which may change meanwhile, no client is answered about
// services of which it has more endpoints than the snapshots; logger is for such clients.
func NewCache(priorsEnd func() time.Time, logger *slog.Logger) *Cache {
	return &Cache{
		seq: 1, entries: make(map[string]*entry),
		watchers: make(map[*Watcher]struct{}), wildcard: make(map[*Watcher]struct{}),
		priors: priors{until: priorsEnd, known: newKnowledge(nil), waiting: make(map[*Watcher]struct{}), polls: make(map[string]prior), logger: logger},
	}
}

// Seq is the push sequence number: it counts the updates that changed something.
func (c *Cache) Seq() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seq
}

// update makes changed current and empties the services in gone. It returns the
// push sequence number as of which they are, and those who are to be notified.
func (c *Cache) update(settled bool, changed []*resource, gone []string) (seq uint64, touched []*Watcher) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.seq
	for _, r := range changed {
		touched = c.set(r, true, before+1, touched)
	}
	for _, name := range gone {
		touched = c.set(nothing(name), false, before+1, touched)
		c.prune(name)
	}
	if settled && !c.settled {
		touched = slices.Collect(maps.Keys(c.watchers))
	}
	c.settled = settled
	return c.seq, touched
}

// notify notifies the watchers that have something to collect. It holds the lock
// for one at a time: the next update does not wait for all of them.
func (c *Cache) notify(touched []*Watcher) {
	for _, w := range touched {
		c.encode(c.initialNames(w))
		c.notifyOne(w)
	}
}

func (c *Cache) notifyOne(w *Watcher) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, open := c.watchers[w]; open {
		c.fire(w)
	}
}

func (c *Cache) initialNames(w *Watcher) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := slices.AppendSeq(slices.Collect(maps.Keys(w.initial)), maps.Keys(w.withheld))
	if len(w.priorNames) == 1 {
		names = append(names, w.priorNames[0].Value())
	}
	return names
}

// encode encodes what is current of the names that a client came with, so that comparing
// it with the cache locked does not have to.
func (c *Cache) encode(names []string) {
	if len(names) == 0 {
		return
	}
	for _, r := range c.gathered(names).resources {
		_ = r.Encode() // Push.Err has the error
	}
}

// gathered is gather for callers that have not locked the cache.
func (c *Cache) gathered(names []string) Push {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.gather(names)
}

// set replaces one resource, marks it stale with those who watch it, and appends
// them to touched. Where only the leaving endpoints have changed, streams that
// have the content are not marked.
func (c *Cache) set(r *resource, known bool, seq uint64, touched []*Watcher) []*Watcher {
	e := c.entry(r.Name)
	differs, discovered := !e.current.same(r), known && !e.known
	sent := r.Assignment == e.current.Assignment && r.IsEncoded()
	before := e.current.Assignment
	e.current, e.known = r, known
	c.reseat(e, before)
	mark := func(w *Watcher) {
		if s := e.seat(w); s != nil {
			c.enqueue(s, r.canWait)
			return
		}
		if (sent || w.client.Denied(r.Name) != "") && w.client.Advance(r.Name, w.version(r.Assignment), seq) {
			return
		}
		touched = w.mark(r.Name, r.canWait, touched)
	}
	if differs {
		c.seq = seq
		for _, w := range e.watchers {
			mark(w)
		}
	}
	if differs || discovered {
		for w := range c.wildcard {
			if w.learns(r.Name) {
				mark(w)
			}
		}
	}
	return touched
}

// Watch applies a request to w and opens a watch, which calls notify once, at
// once or later. The cancel returned may be called any number of times.
func (c *Cache) Watch(w *Watcher, ch Interest, notify func()) (cancel func()) {
	c.encode(slices.Collect(maps.Keys(ch.Initial)))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribe(w, ch)
	w.opened++
	w.notify = notify
	c.fire(w)
	opened := w.opened
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if w.opened == opened {
			w.notify = nil
		}
	}
}

// ready reports whether clients may be given what is current.
func (c *Cache) ready() bool { return c.settled && (c.Slept == nil || !c.Slept()) }

// Waits reports whether the client of w is not answered yet, since less may be known here than elsewhere.
func (c *Cache) Waits(w *Watcher) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, priors := c.priors.waiting[w]
	return priors || !c.ready()
}

// fire notifies w if its watch is open and there is something to collect. Until
// the pool has settled there never is.
func (c *Cache) fire(w *Watcher) {
	if w.notify == nil || !c.ready() {
		return
	}
	now := time.Now()
	if c.withhold(w, now) {
		return
	}
	c.compareInitial(w, now)
	if !w.queued && (!w.due && len(w.stale) == len(w.withheld) || c.later(w, now)) {
		return
	}
	notify := w.notify
	w.notify = nil
	if !w.queued {
		w.queued = true
		notify()
	}
}

// compareInitial takes off the stale names those that the client came with in their
// current content, and withholds those of which it has more than is known.
func (c *Cache) compareInitial(w *Watcher, now time.Time) {
	if len(w.initial)+len(w.withheld) == 0 {
		return
	}
	var has []ledger.Item
	withheld := make(map[string]string)
	for name, version := range both(w.initial, w.withheld) {
		switch _, stale := w.stale[name]; {
		case !stale:
		case c.withholdName(w, name, version, now):
			withheld[name] = version
		case c.entries[name].seat(w) != nil: // to make its part takes too long here
		case w.has(version, c.current(name).Assignment):
			delete(w.stale, name)
			has = append(has, ledger.Item{Name: name, Version: version})
		}
	}
	w.initial, w.withheld = nil, nil
	if len(withheld) > 0 {
		w.withheld = withheld
		c.await(w)
	}
	if len(has) > 0 {
		w.client.MarkCurrent(c.seq, has)
	}
}

// both walks over two maps.
func both(a, b map[string]string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, m := range []map[string]string{a, b} {
			for k, v := range m {
				if !yield(k, v) {
					return
				}
			}
		}
	}
}

// Collect takes what is stale, or with full everything that w asked for. Only
// the goroutine of w's stream may call it.
func (c *Cache) Collect(w *Watcher, full bool) Push {
	p := c.take(w, full)
	p.view = func(a *assignment.Assignment) *assignment.Assignment {
		view, part := w.collect(a)
		if part != nil {
			if p.parts == nil {
				p.parts = make(map[string]ledger.Part, 1)
			}
			p.parts[a.Name] = part
		}
		return view
	}
	p.choose(func(r *resource) *assignment.Assignment {
		if len(r.leaving) == 0 {
			return r.Assignment
		}
		return r.after(w.client.AckedSeq(r.Name), w.NoPanic)
	})
	return p
}

func (c *Cache) take(w *Watcher, full bool) Push {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := make([]string, 0, len(w.stale))
	for name := range w.stale {
		if _, withheld := w.withheld[name]; !withheld {
			names = append(names, name)
		}
	}
	if full {
		for _, h := range w.Names {
			if _, stale := w.stale[h.Value()]; !stale {
				names = append(names, h.Value())
			}
		}
		if w.all {
			for name, e := range c.entries {
				if _, stale := w.stale[name]; e.known && !stale && !w.Names.Has(name) && w.learns(name) {
					names = append(names, name)
				}
			}
		}
	}
	if len(w.stale) > keptStale { // a map never frees its memory
		w.stale = make(map[string]struct{})
	}
	clear(w.stale)
	for name := range w.withheld {
		w.stale[name] = struct{}{}
	}
	w.due, w.queued, w.hurries = false, false, false
	return c.gather(names)
}

// Forget ends w. Only the goroutine of w's stream may call it.
func (c *Cache) Forget(w *Watcher) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.notify = nil
	if w.wakes != nil {
		w.wakes.Stop()
	}
	for _, h := range w.Names {
		c.drop(w, h.Value())
	}
	delete(c.watchers, w)
	delete(c.wildcard, w)
	delete(c.priors.waiting, w)
}

// Size returns how many names are kept, and how many interests of streams in them.
func (c *Cache) Size() (names, interests int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	interests = len(c.watchers) + len(c.wildcard)
	for _, e := range c.entries {
		interests += len(e.watchers)
	}
	return len(c.entries), interests
}

// gather returns what is current of names, without assignments.
func (c *Cache) gather(names []string) Push {
	p := Push{seq: c.seq, resources: make([]*resource, len(names))}
	for i, name := range names {
		p.resources[i] = c.current(name)
	}
	return p
}

// leaving returns those of the items that have a leaving endpoint.
func (c *Cache) leaving(items []ledger.Item) (some []*resource) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, i := range items {
		if e := c.entries[i.Name]; e != nil && len(e.current.leaving) > 0 {
			some = append(some, e.current)
		}
	}
	return some
}
