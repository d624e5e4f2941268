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
const maxIndexStep = 1024

// versionTable assigns a Consul index to each version of the lists that readers can query: each service, the names of
// all services, and all checks. Indexes start at the Unix time in milliseconds of the first Snapshot, and only
// increase.
type versionTable struct {
	snapshot func() *registry.Snapshot

	mu               sync.Mutex
	current          *registry.Snapshot // The Snapshot that the fields below describe.
	index            uint64             // The most recent index.
	names            listVersion
	checks           listVersion
	services         map[string]listVersion
	byLowerName      map[string]string // Service names by their lower-case form, or "" if ambiguous. Built on demand.
	recentDepartures []departure       // Departures within the last maxAckWait, oldest first.
}

// listVersion is one version of a list.
type listVersion struct {
	service      string // Empty for an unknown service and for lists of all services.
	index        uint64
	superseded   chan struct{} // Closed when a newer version exists.
	namesChanged chan struct{} // Closed when the queried name may resolve to another service. Nil if it cannot.

	responses *responseCache // Nil if responses are not shared.
}

// departure records that an endpoint was taken out of service.
type departure struct {
	service string
	addr    netip.AddrPort
	index   uint64 // The first index at which the service's list no longer has the endpoint.
	at      time.Time
}

func newVersionTable(snapshot func() *registry.Snapshot) versionTable {
	return versionTable{snapshot: snapshot, current: &registry.Snapshot{}, services: make(map[string]listVersion)}
}

// listKey identifies a list: either one service, or a list that covers all services.
type listKey struct {
	all     listKind
	service string
}

type listKind int

const (
	namesList  listKind = iota + 1
	checksList          // The checks of all endpoints.
)

// lookup returns the latest Snapshot and the list's version in it. An unknown service has the version of the list of
// names, so that its readers wake up when it appears.
func (l *versionTable) lookup(a listKey) (*registry.Snapshot, listVersion) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advance()
	switch a.all {
	case namesList:
		return l.current, l.names
	case checksList:
		return l.current, l.checks
	}
	if e, known := l.services[a.service]; known {
		return l.current, e
	}
	if e, known := l.services[l.findIgnoringCase(a.service)]; known {
		e.namesChanged = l.names.superseded
		return l.current, e
	}
	e := l.names
	e.responses = nil // Caching would be unbounded, because readers can query any name.
	return l.current, e
}

// findIgnoringCase returns the service whose name matches case-insensitively, as in Consul. It returns "" unless there
// is exactly one. The caller must hold mu.
func (l *versionTable) findIgnoringCase(name string) string {
	if l.byLowerName == nil {
		l.byLowerName = make(map[string]string, len(l.services))
		for name := range l.services {
			lower := strings.ToLower(name)
			if _, several := l.byLowerName[lower]; several {
				name = ""
			}
			l.byLowerName[lower] = name
		}
	}
	return l.byLowerName[strings.ToLower(name)]
}

// update supersedes the versions that the latest Snapshot changes. It returns how much longer a drain may wait for
// readers to acknowledge the oldest recent departure.
func (l *versionTable) update(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advance()
	for _, d := range l.recentDepartures {
		if remaining := maxAckWait - now.Sub(d.at); remaining > 0 {
			return remaining
		}
	}
	return 0
}

// advance compares the latest Snapshot with the previous one, and creates new versions. The caller must hold mu.
func (l *versionTable) advance() {
	now := l.snapshot()
	if now == l.current || !now.Ready() {
		return
	}
	at, first := time.Now(), l.index == 0
	index := l.index + 1 + rand.Uint64N(maxIndexStep)
	if first {
		index = uint64(at.UnixMilli())
	}
	l.recentDepartures = slices.DeleteFunc(l.recentDepartures, func(d departure) bool {
		return at.Sub(d.at) >= maxAckWait
	})
	changed, renamed := first, first
	registry.ForEachChange(l.current.Services, now.Services, func(a, b *registry.Service) {
		if a != nil && b != nil && slices.EqualFunc(visibleEndpoints(*a), visibleEndpoints(*b), sameForReaders) {
			return
		}
		changed, renamed = true, renamed || a == nil || b == nil || !slices.Equal(serviceTags(*a), serviceTags(*b))
		l.replaceService(a, b, index, at)
	})
	if changed {
		l.index, l.checks = index, l.checks.next("", index)
	}
	if renamed {
		l.names, l.byLowerName = l.names.next("", index), nil
	}
	l.current = now
}

// replaceService creates a new version of a service's list. If now is nil, the service no longer exists.
func (l *versionTable) replaceService(was, now *registry.Service, index uint64, at time.Time) {
	if now == nil {
		l.services[was.Name].supersede()
		delete(l.services, was.Name)
		now = &registry.Service{}
	} else {
		l.services[now.Name] = l.services[now.Name].next(now.Name, index)
	}
	if was != nil {
		l.recordDepartures(was, now, index, at)
	}
}

// recordDepartures records the endpoints that are no longer in service.
func (l *versionTable) recordDepartures(was, now *registry.Service, index uint64, at time.Time) {
	served := make(map[netip.AddrPort]bool, len(now.Endpoints))
	for h := range now.EachServed() {
		served[h.Addr] = true
	}
	for h := range was.EachServed() {
		if !served[h.Addr] {
			l.recentDepartures = append(l.recentDepartures, departure{was.Name, h.Addr, index, at})
		}
	}
}

// departures returns the endpoints that recently left a service, each with the first index that no longer includes it.
func (l *versionTable) departures(service string, now time.Time) map[netip.AddrPort]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advance()
	left := make(map[netip.AddrPort]uint64)
	for _, d := range l.recentDepartures { // A later departure overwrites an earlier one.
		if d.service == service && now.Sub(d.at) < maxAckWait {
			left[d.addr] = d.index
		}
	}
	return left
}

// next supersedes e and returns the following version.
func (e listVersion) next(service string, index uint64) listVersion {
	e.supersede()
	return listVersion{
		service:    service,
		index:      index,
		superseded: make(chan struct{}),
		responses:  newResponseCache(),
	}
}

func (e listVersion) supersede() {
	if e.superseded != nil {
		close(e.superseded)
	}
}

// sameForReaders reports whether both endpoints look the same in responses.
func sameForReaders(a, b *registry.Endpoint) bool {
	return a == b || a.SameForClients(b) && a.Served == b.Served && a.State == b.State
}
