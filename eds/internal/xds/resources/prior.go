package resources

import (
	"context"
	"log/slog"
	"maps"
	"strings"
	"sync/atomic"
	"time"
	"unique"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// The version that a client sends when it reconnects tells how many endpoints it knew. A
// server that has just started and knows fewer does not answer about those services: the
// client keeps what it has. That version is its prior. It names one once, with the first request of its
// stream or with a version that this server never sent. Priors count only for a bounded time
// after the server's start, so that no prior, however false, has an effect for longer.
//
// The prior is about endpoints that are known, not those that are served: one that an
// operator drained, that left or is proven dead is known, and its removal does not wait.

// reviewEvery is how often priors of clients that are not answered are checked again.
const reviewEvery = 50 * time.Millisecond

// prior is how many endpoints of some services a client says it has.
type prior struct {
	services  string // the first few
	endpoints int    // 0 with a version that does not contain it
}

// knowledge is how many endpoints are known of each service, and in all. Its sums are
// guarded by cache.mu.
type knowledge struct {
	services map[string]int
	total    int
	sums     map[*unique.Handle[string]]int // of lists, by their first name: many clients share one
}

func newKnowledge(services map[string]int) *knowledge {
	k := &knowledge{services: services, sums: make(map[*unique.Handle[string]]int)}
	for _, n := range services {
		k.total += n
	}
	return k
}

// of sums up what is known of the names that w asks for.
func (k *knowledge) of(w *Watcher) (sum int) {
	if w.all {
		return k.total
	}
	if len(w.priorNames) == 0 {
		return 0
	}
	if sum, ok := k.sums[&w.priorNames[0]]; ok {
		return sum
	}
	for _, name := range w.priorNames {
		sum += k.services[name.Value()]
	}
	k.sums[&w.priorNames[0]] = sum
	return sum
}

// priors are those of all clients. They are guarded by cache.mu, but for the first three.
type priors struct {
	until  func() time.Time // from then on all clients are answered; never nil
	over   atomic.Bool      // since then
	logger *slog.Logger

	known   *knowledge
	waiting map[*Watcher]struct{} // streams that are not answered about something
	polls   map[string]prior      // polls that were not answered, by their names
	logged  bool                  // that some clients are not answered
	timer   *time.Timer           // nil while none waits
	closed  bool
}

// maxPollPriors bounds how many polls are named when their priors end.
const maxPollPriors = 1000

// know makes known how many endpoints a snapshot has of each service, while priors count.
func (c *Cache) know(snap *registry.Snapshot, now time.Time) {
	if !c.priors.open(now) {
		return
	}
	services := make(map[string]int, len(snap.Services))
	for _, service := range snap.Services {
		services[service.Name] = service.NumAccountedFor()
	}
	k := newKnowledge(services)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.priors.known = k
}

// open reports whether priors count. Once they do not, they never do again: what is known is no longer counted.
func (c *priors) open(now time.Time) bool {
	if !c.over.Load() && !now.Before(c.until()) {
		c.over.Store(true)
	}
	return !c.over.Load()
}

// exceeds reports whether a version stands for more endpoints than are known, or for
// unknown content.
func exceeds(version string, known int, current func() string) bool {
	if version == "" {
		return false
	}
	endpoints, digest, counted := assignment.ParseVersion(version)
	if counted {
		return endpoints > known
	}
	_, now, _ := assignment.ParseVersion(current())
	return digest == "" || digest != now
}

// withhold reports whether a stream in state of the world must not be answered, since its
// client has more endpoints than are known of all its names.
func (c *Cache) withhold(w *Watcher, now time.Time) bool {
	current := func() string { // of several names it would take long, with the cache locked
		if len(w.priorNames) == 1 && !w.all {
			return c.current(w.priorNames[0].Value()).Version()
		}
		return ""
	}
	if w.prior != "" && c.priors.open(now) && exceeds(w.prior, c.priors.known.of(w), current) {
		c.await(w)
		return true
	}
	w.prior, w.priorNames = "", nil
	return false
}

// withholdName is withhold for one name of a delta stream.
func (c *Cache) withholdName(w *Watcher, name, version string, now time.Time) bool {
	return w.priors && c.priors.open(now) &&
		exceeds(version, c.priors.known.services[name], func() string { return c.current(name).Version() })
}

// withholdPoll is withhold for a poll.
func (c *Cache) withholdPoll(names []string, version string, now time.Time) bool {
	if version == "" || !c.priors.open(now) {
		return false
	}
	known := 0
	for _, name := range names {
		known += c.priors.known.services[name]
	}
	current := func() string {
		if len(names) == 1 {
			return c.current(names[0]).Version()
		}
		return ""
	}
	if !exceeds(version, known, current) {
		return false
	}
	if key := strings.Join(names, "\xff"); len(c.priors.polls) < maxPollPriors {
		c.priors.polls[key] = priorOf(names, version)
	}
	c.schedule()
	return true
}

// await adds w to the watchers that review checks.
func (c *Cache) await(w *Watcher) {
	c.priors.waiting[w] = struct{}{}
	c.schedule()
}

func (c *Cache) schedule() {
	if c.priors.timer == nil && !c.priors.closed {
		c.priors.timer = time.AfterFunc(reviewEvery, c.review)
	}
}

// review answers the clients whose priors are met by now, and all clients once priors end.
func (c *Cache) review() {
	c.mu.Lock()
	now := time.Now()
	open := c.priors.open(now)
	waiting := make([]*Watcher, 0, len(c.priors.waiting))
	for w := range c.priors.waiting {
		waiting = append(waiting, w)
	}
	c.mu.Unlock()
	short := make(map[prior]shortfall)
	for _, w := range waiting {
		c.reviewOne(w, short)
	}
	c.mu.Lock()
	for names, p := range c.priors.polls {
		known := 0
		for name := range strings.SplitSeq(names, "\xff") {
			known += c.priors.known.services[name]
		}
		if p.endpoints == 0 || p.endpoints > known {
			note(short, p, known)
		} else {
			delete(c.priors.polls, names)
		}
	}
	news := !open || !c.priors.logged
	c.priors.logged = c.priors.logged || len(short) > 0
	if c.priors.timer = nil; open && len(c.priors.waiting)+len(c.priors.polls) > 0 {
		c.schedule()
	} else if !open {
		clear(c.priors.polls)
	}
	c.mu.Unlock()
	if news {
		c.priors.report(short, open, c.priors.until())
	}
}

// reviewOne checks one stream; it notes in short what its client has and is not known
// here.
func (c *Cache) reviewOne(w *Watcher, short map[prior]shortfall) {
	c.encode(c.initialNames(w))
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.priors.waiting[w]; !ok {
		return
	}
	before, names, withheld := w.prior, w.priorNames.Strings(), maps.Clone(w.withheld)
	known := c.priors.known.of(w)
	delete(c.priors.waiting, w)
	c.fire(w)
	open := c.priors.open(time.Now())
	if before != "" && (w.prior != "" || !open) {
		note(short, priorOf(names, before), known)
	}
	for name, version := range withheld {
		if _, still := w.withheld[name]; still || !open {
			note(short, priorOf([]string{name}, version), c.priors.known.services[name])
		}
	}
}

func priorOf(names []string, version string) prior {
	held, _, _ := assignment.ParseVersion(version)
	return prior{strings.Join(sanitize.Few(names), ", "), held}
}

// maxLogged is how many priors are logged at a time.
const maxLogged = 10

// shortfall is how a prior stands.
type shortfall struct{ known, clients int }

func note(short map[prior]shortfall, p prior, known int) {
	if p.endpoints > 0 && p.endpoints <= known { // met at the last moment
		return
	}
	short[p] = shortfall{known, short[p].clients + 1}
}

// report logs which priors keep clients unanswered or, once they end, which were not met.
func (c *priors) report(short map[prior]shortfall, open bool, until time.Time) {
	level, message := slog.LevelWarn, "clients held more endpoints than this server has found since it started: sending the known ones"
	if open {
		level, message = slog.LevelInfo, "clients hold more endpoints than this server knows yet: not answering until it knows as many"
	}
	lines := 0
	for p, s := range short {
		if lines++; lines > maxLogged {
			c.logger.Log(context.Background(), level, message, "further", len(short)-maxLogged)
			return
		}
		attrs := []any{"services", p.services, "before", p.endpoints, "now", s.known, "clients", s.clients}
		if open {
			attrs = append(attrs, "until", until.Format(time.RFC3339))
		}
		c.logger.Log(context.Background(), level, message, attrs...)
	}
}

// endPriors stops the reviews.
func (c *Cache) endPriors() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.priors.closed = true
	if c.priors.timer != nil {
		c.priors.timer.Stop()
	}
}
