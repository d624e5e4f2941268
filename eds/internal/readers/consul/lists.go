package consul

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// maxStep is how far an index grows with a change, at most. The steps are random, so that a reader
// that comes from another EDS server has an index of this one only by a rare chance: any other index
// is answered at once, and no change is missed.
const maxStep = 1024

// lists number the states of what readers ask for: each service, the names of all services, and the
// checks of all. An index begins with the time of the start in milliseconds, and only grows.
type lists struct {
	snapshot func() *registry.Snapshot

	mu       sync.Mutex
	seen     *registry.Snapshot // what follows is about this one
	index    uint64             // the latest
	names    edition
	checks   edition
	services map[string]edition
	folded   map[string]string // the services by their names in lower case, "" for several; nil: not made yet
	left     []departure       // in the last while
}

// edition is one state of a list.
type edition struct {
	service string // that the list is of; "": none that is known, or all
	index   uint64
	over    chan struct{} // closed when another one follows
	renamed chan struct{} // closed when another service may have the name that was asked for; nil: none can

	answers *shared // nil: none are
}

// departure is an endpoint that left service.
type departure struct {
	service string
	addr    netip.AddrPort
	index   uint64 // lists of the service from this one on do not have it
	at      time.Time
}

func newLists(snapshot func() *registry.Snapshot) lists {
	return lists{snapshot: snapshot, seen: &registry.Snapshot{}, services: make(map[string]edition)}
}

// about names a list: that of a service, or one of all services.
type about struct {
	all     kind
	service string
}

type kind int

const (
	ofNames  kind = iota + 1
	ofChecks      // of all endpoints
)

// look returns the latest Snapshot, and the edition that a list has in it. An unknown service
// changes when the names of services do.
func (l *lists) look(a about) (*registry.Snapshot, edition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.follow()
	switch a.all {
	case ofNames:
		return l.seen, l.names
	case ofChecks:
		return l.seen, l.checks
	}
	if e, known := l.services[a.service]; known {
		return l.seen, e
	}
	if e, known := l.services[l.fold(a.service)]; known {
		e.renamed = l.names.over
		return l.seen, e
	}
	e := l.names
	e.answers = nil // anyone may ask for names without end
	return l.seen, e
}

// fold returns the one service that has a name in another case, as Consul finds it; "" for none. The caller
// holds mu.
func (l *lists) fold(name string) string {
	if l.folded == nil {
		l.folded = make(map[string]string, len(l.services))
		for name := range l.services {
			lower := strings.ToLower(name)
			if _, several := l.folded[lower]; several {
				name = ""
			}
			l.folded[lower] = name
		}
	}
	return l.folded[strings.ToLower(name)]
}

// update ends the editions that the latest Snapshot replaces. It returns for how long a drain may still
// wait until readers have heard of the endpoint that left first.
func (l *lists) update(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.follow()
	for _, d := range l.left { // the latest last
		if rest := heardWithin - now.Sub(d.at); rest > 0 {
			return rest
		}
	}
	return 0
}

// follow compares the latest Snapshot with the one before. The caller holds mu.
func (l *lists) follow() {
	now := l.snapshot()
	if now == l.seen || !now.Ready() {
		return
	}
	at, first := time.Now(), l.index == 0
	index := l.index + 1 + rand.Uint64N(maxStep)
	if first {
		index = uint64(at.UnixMilli())
	}
	l.left = slices.DeleteFunc(l.left, func(d departure) bool { return at.Sub(d.at) >= heardWithin })
	changed, renamed := first, first
	registry.ForEachChange(l.seen.Services, now.Services, func(a, b *registry.Service) {
		if a != nil && b != nil && slices.EqualFunc(listed(*a), listed(*b), alike) {
			return
		}
		changed, renamed = true, renamed || a == nil || b == nil || !slices.Equal(tagsOf(*a), tagsOf(*b))
		l.replace(a, b, index, at)
	})
	if changed {
		l.index, l.checks = index, l.checks.next("", index)
	}
	if renamed {
		l.names, l.folded = l.names.next("", index), nil
	}
	l.seen = now
}

// replace begins a new edition of a service; now is nil if it no longer exists.
func (l *lists) replace(was, now *registry.Service, index uint64, at time.Time) {
	if now == nil {
		l.services[was.Name].end()
		delete(l.services, was.Name)
		now = &registry.Service{}
	} else {
		l.services[now.Name] = l.services[now.Name].next(now.Name, index)
	}
	if was != nil {
		l.leave(was, now, index, at)
	}
}

// leave notes which endpoints are no longer in service.
func (l *lists) leave(was, now *registry.Service, index uint64, at time.Time) {
	served := make(map[netip.AddrPort]bool, len(now.Endpoints))
	for h := range now.EachServed() {
		served[h.Addr] = true
	}
	for h := range was.EachServed() {
		if !served[h.Addr] {
			l.left = append(l.left, departure{was.Name, h.Addr, index, at})
		}
	}
}

// departures returns the endpoints of a service that left it in the last while, each with the index
// from which on its list does not have them.
func (l *lists) departures(service string, now time.Time) map[netip.AddrPort]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.follow()
	left := make(map[netip.AddrPort]uint64)
	for _, d := range l.left { // the latest last
		if d.service == service && now.Sub(d.at) < heardWithin {
			left[d.addr] = d.index
		}
	}
	return left
}

// next ends e, and returns the edition that follows.
func (e edition) next(service string, index uint64) edition {
	e.end()
	return edition{service: service, index: index, over: make(chan struct{}), answers: newShared()}
}

func (e edition) end() {
	if e.over != nil {
		close(e.over)
	}
}

// alike reports whether readers receive the same of both.
func alike(a, b *registry.Endpoint) bool {
	return a == b || a.SameForClients(b) && a.Served == b.Served && a.State == b.State
}
