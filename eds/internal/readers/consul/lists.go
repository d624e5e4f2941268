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

// maxIndexStep is the most that the index grows with one change. The steps are random, so that a reader that switches
// from another EDS server is unlikely to have this server's current index. Any other index is answered immediately, so
// the reader misses no change.
const maxStep = 1024

// versionTable assigns a Consul index to each version of the lists that readers can query: each service, the names of
// all services, and all checks. Indexes start at the Unix time in milliseconds of the first Snapshot, and only
// increase.
type lists struct {
	snapshot func() *registry.Snapshot

	mu       sync.Mutex
	seen     *registry.Snapshot // The Snapshot that the fields below describe.
	index    uint64             // The most recent index.
	names    edition
	checks   edition
	services map[string]edition
	folded   map[string]string // Service names by their lower-case form, or "" if ambiguous. Built on demand.
	left     []departure       // Departures within the last maxAckWait, oldest first.
}

// listVersion is one version of a list.
type edition struct {
	service string // Empty for an unknown service and for lists of all services.
	index   uint64
	over    chan struct{} // Closed when a newer version exists.
	renamed chan struct{} // Closed when the queried name may resolve to another service. Nil if it cannot.

	answers *shared // Nil if responses are not shared.
}

// departure records that an endpoint was taken out of service.
type departure struct {
	service string
	addr    netip.AddrPort
	index   uint64 // The first index at which the service's list no longer has the endpoint.
	at      time.Time
}

func newLists(snapshot func() *registry.Snapshot) lists {
	return lists{snapshot: snapshot, seen: &registry.Snapshot{}, services: make(map[string]edition)}
}

// listKey identifies a list: either one service, or a list that covers all services.
type about struct {
	all     kind
	service string
}

type kind int

const (
	ofNames  kind = iota + 1
	ofChecks      // The checks of all endpoints.
)

// lookup returns the latest Snapshot and the list's version in it. An unknown service has the version of the list of
// names, so that its readers wake up when it appears.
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
	e.answers = nil // Caching would be unbounded, because readers can query any name.
	return l.seen, e
}

// findIgnoringCase returns the service whose name matches case-insensitively, as in Consul. It returns "" unless there
// is exactly one. The caller must hold mu.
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

// update supersedes the versions that the latest Snapshot changes. It returns how much longer a drain may wait for
// readers to acknowledge the oldest recent departure.
func (l *lists) update(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.follow()
	for _, d := range l.left {
		if rest := heardWithin - now.Sub(d.at); rest > 0 {
			return rest
		}
	}
	return 0
}

// advance compares the latest Snapshot with the previous one, and creates new versions. The caller must hold mu.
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

// replaceService creates a new version of a service's list. If now is nil, the service no longer exists.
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

// recordDepartures records the endpoints that are no longer in service.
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

// departures returns the endpoints that recently left a service, each with the first index that no longer includes it.
func (l *lists) departures(service string, now time.Time) map[netip.AddrPort]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.follow()
	left := make(map[netip.AddrPort]uint64)
	for _, d := range l.left { // A later departure overwrites an earlier one.
		if d.service == service && now.Sub(d.at) < heardWithin {
			left[d.addr] = d.index
		}
	}
	return left
}

// next supersedes e and returns the following version.
func (e edition) next(service string, index uint64) edition {
	e.end()
	return edition{service: service, index: index, over: make(chan struct{}), answers: newShared()}
}

func (e edition) end() {
	if e.over != nil {
		close(e.over)
	}
}

// sameForReaders reports whether both endpoints look the same in responses.
func alike(a, b *registry.Endpoint) bool {
	return a == b || a.SameForClients(b) && a.Served == b.Served && a.State == b.State
}
