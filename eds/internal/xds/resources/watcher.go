package resources

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/aperture"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// Holder knows what a client has. Its methods may be called with the cache locked, and
// must not call the cache.
type Holder interface {
	// MarkCurrent notes that the client came with the current content of names, and as of
	// which push sequence number.
	MarkCurrent(seq uint64, items []ledger.Item)

	// Advance notes that of name only the leaving endpoints have changed. It reports whether
	// the client has the content already.
	Advance(name, version string, seq uint64) bool

	// SetDesired notes what the client is to have of a service of which it has a part. It reports whether the
	// client has that already.
	SetDesired(item ledger.Item, seq uint64) bool

	// AckedSeq returns what the client has acknowledged of a name.
	AckedSeq(name string) uint64

	// Denied returns why the client receives no endpoints of a name; "" if it may have them.
	Denied(name string) string
}

// Form is what an assignment depends on that a client receives.
type Form struct {
	At   zoneaware.Client
	Uses assignment.MetadataFilter
}

func (f Form) of(a *assignment.Assignment) *assignment.Assignment {
	return a.ZoneView(f.At).Lean(f.Uses)
}

// Watcher is the interest of one stream.
type Watcher struct {
	client Holder

	// Set before the first Watch alone.
	Form
	NoPanic bool            // its clusters use no unhealthy endpoint, however few are healthy
	Who     aperture.Client // 0: it has all endpoints, whatever the aperture

	seats sync.Map // of *seat, by service; written with cache.mu

	Names Names // written by the stream's goroutine alone; once it watches, by Rename

	// Guarded by cache.mu.
	id      uint64              // counts watchers
	all     bool                // wildcard
	stale   map[string]struct{} // changed or newly asked for since they were last sent
	due     bool                // wants an answer even when nothing is stale
	initial map[string]string   // versions that the client came with; nil once compared
	queued  bool                // notify was called and nothing collected since
	notify  func()              // called once, with the cache locked, must not block; nil while no watch is open
	opened  uint64              // counts watches, so that a late cancel does not close a later one
	hurries bool                // something stale cannot wait
	rests   time.Time           // until then what can wait does; see rest
	wakes   *time.Timer         // at that time; nil while nothing waits

	// What the client came with, which may be more than is known here; see prior.
	priors     bool              // initial is believed
	prior      string            // version of all names, in state of the world; "" once it is met
	priorNames Names             // these names
	withheld   map[string]string // delta: versions of the stale names that are not sent
}

// NewWatcher returns a watcher without interest.
func NewWatcher(client Holder) *Watcher {
	return &Watcher{client: client, stale: make(map[string]struct{})}
}

// Interest is what a request does to a watcher's interest.
type Interest struct {
	Add, Remove []string // an added name is sent even when nothing about it changed
	Resend      []string // to be sent though the request does not add them
	All         bool     // wildcard from here on
	Due         bool     // answer even with nothing

	Rest time.Duration // for so long changes that can wait do so

	// Initial has the versions that the client says it has, by name; not kept.
	Initial map[string]string

	// Only in the first request of a stream.
	Priors bool   // initial may be more than is known here
	Prior  string // the same of all names together, in state of the world

	// Fresh: what was queued before is lost with the older watch.
	Fresh bool
}

// Rename sets the names that a stream asks for. A Watch with the difference follows.
func (c *Cache) Rename(w *Watcher, names Names) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.Names = names
}

// Review sends a stream again what it asks for of the services for which changed returns true: its
// client may have them, and might not before, or the other way round.
func (c *Cache) Review(w *Watcher, changed func(name string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.hurries = true
	for _, h := range w.Names {
		if changed(h.Value()) {
			w.stale[h.Value()] = struct{}{}
			if e := c.entries[h.Value()]; e.watched(w) {
				c.exit(e, w)
				c.enter(e, w)
			}
		}
	}
	if w.all {
		for name, e := range c.entries {
			if e.known && changed(name) {
				w.stale[name] = struct{}{}
			}
		}
	}
	c.fire(w)
}

// Resend sends a stream those of names again that it has asked for, whatever its client has.
func (c *Cache) Resend(w *Watcher, names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.hurries = true
	for _, name := range names {
		if e := c.entries[name]; w.all || e.watched(w) {
			w.stale[name] = struct{}{}
		}
	}
	c.fire(w)
}

// view returns what the client of w receives of an assignment: nothing of a service that it may
// not have, else all of it in the client's form.
func (w *Watcher) view(a *assignment.Assignment) *assignment.Assignment {
	if w.client.Denied(a.Name) != "" {
		return assignment.Empty(a.Name)
	}
	return w.of(a)
}

// version is that of view, which it does not encode: the cache is locked.
func (w *Watcher) version(a *assignment.Assignment) string {
	if w.client.Denied(a.Name) != "" {
		return assignment.Empty(a.Name).Version()
	}
	return w.Uses.Version(a.ZoneView(w.At).Version())
}

// has reports whether a client that came with a version has what it would receive, or more.
func (w *Watcher) has(version string, a *assignment.Assignment) bool {
	current := w.version(a)
	return version == current || w.Uses.Version(version) == current
}

// learns reports whether w is to know of a service that it asks for by the wildcard alone. Of one
// that it may not have it learns no more than that the endpoints left that it had.
func (w *Watcher) learns(name string) bool {
	return w.client.Denied(name) == "" || w.client.AckedSeq(name) > 0
}

// keptStale is how large the map of stale names may stay, in names.
const keptStale = 32

func (c *Cache) subscribe(w *Watcher, ch Interest) {
	if w.id == 0 {
		c.lastID++
		w.id = c.lastID
		c.watchers[w] = struct{}{}
	}
	w.due = w.due || ch.Due
	w.queued = w.queued && !ch.Fresh
	w.hurries = w.hurries || len(ch.Add)+len(ch.Resend) > 0 || ch.All && !w.all
	w.rest(ch.Rest)
	if ch.Initial != nil {
		w.initial, w.priors = maps.Clone(ch.Initial), ch.Priors
	}
	if w.prior = cmp.Or(ch.Prior, w.prior); w.prior != "" && len(w.priorNames) == 0 { // later names are not in that version
		w.priorNames = w.Names
	}
	if len(w.stale) == 0 && len(ch.Add) > keptStale { // at once of the right size
		w.stale = make(map[string]struct{}, len(ch.Add))
	}
	for _, name := range ch.Add {
		e := c.entry(name)
		if i, ok := e.search(w); !ok {
			e.watchers = slices.Insert(e.watchers, i, w)
			c.enter(e, w)
		}
		w.stale[name] = struct{}{}
	}
	for _, name := range ch.Remove {
		delete(w.stale, name)
		delete(w.initial, name)
		delete(w.withheld, name)
		c.drop(w, name)
	}
	for _, name := range ch.Resend {
		w.stale[name] = struct{}{}
	}
	if ch.All && !w.all {
		c.wildcard[w] = struct{}{}
		c.markKnown(w)
	} else if !ch.All && w.all {
		delete(c.wildcard, w)
		maps.DeleteFunc(w.stale, func(name string, _ struct{}) bool { return !w.Names.Has(name) })
	}
	w.all = ch.All
}

// markKnown makes stale what a new wildcard watcher has to learn: all known
// services, and those that it came with and that are gone.
func (c *Cache) markKnown(w *Watcher) {
	for name, e := range c.entries {
		if e.known && w.learns(name) {
			w.stale[name] = struct{}{}
		}
	}
	for name := range w.initial {
		w.stale[name] = struct{}{}
	}
}

// mark marks name stale and appends w to touched, unless something that is not withheld and waits no less
// was stale already: w is about to be notified then, or has no watch open.
func (w *Watcher) mark(name string, canWait bool, touched []*Watcher) []*Watcher {
	if len(w.stale) == len(w.withheld) || !canWait && !w.hurries {
		touched = append(touched, w)
	}
	w.stale[name] = struct{}{}
	w.hurries = w.hurries || !canWait
	return touched
}
