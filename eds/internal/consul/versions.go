package consul

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// maxIndexStep is the most that the Consul index, a version number, grows with one change. A client's query blocks only
// if it carries exactly the current index. The steps are random so that an index from another EDS server is unlikely to
// match. A client that switches servers therefore gets an immediate answer and misses no change.
const maxIndexStep = 1024

// versionTable assigns a Consul index (a version number) to each version of the lists that Consul clients can query.
// This package calls those clients readers. There is one list for each service, one of all service names, and one of
// all checks. Indexes start at the Unix time in milliseconds of the first Snapshot, and only increase.
//
// The table compares each Snapshot with the previous one. A list that has changed gets a new listVersion, and its old
// version is marked as superseded, which wakes the queries that are blocking on it. The table also remembers the index
// at which each endpoint left its service, so that a drain can wait for readers to reach that index.
type versionTable struct {
	snapshot func() *registry.Snapshot
	describe func(*registry.Endpoint) *Definition // Set by New, before the table is used.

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
	service    string     // Empty for an unknown service, for the list of names and for the list of checks.
	instances  []instance // The service's endpoints. The slice is never modified.
	index      uint64
	superseded chan struct{} // Closed when a newer version exists.
	// namesChanged is set only if the query matched the service's name case-insensitively. It is closed when the list
	// of names changes, because the query may then match another service.
	namesChanged chan struct{}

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

// listKey identifies a list: either one service, in which case the kind is zero, or a list that covers all services.
type listKey struct {
	kind    listKind
	service string
}

type listKind int

const (
	// The names and tags of all services.
	namesList  listKind = iota + 1
	checksList          // The checks of all endpoints.
)

// lookup returns the latest Snapshot that may be served, and the list's version in it. An unknown service has the
// version of the list of names, so that its readers wake up when it appears.
func (t *versionTable) lookup(key listKey) (*registry.Snapshot, listVersion) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	switch key.kind {
	case namesList:
		return t.current, t.names
	case checksList:
		return t.current, t.checks
	}
	if version, known := t.services[key.service]; known {
		return t.current, version
	}
	if version, known := t.services[t.findIgnoringCase(key.service)]; known {
		version.namesChanged = t.names.superseded
		return t.current, version
	}
	version := t.names
	version.responses = nil // Caching would be unbounded, because readers can query any name.
	return t.current, version
}

// allServices returns the current version of each service, sorted by name. The versions may be newer than an index that
// the caller obtained earlier, in which case the reader's next query returns at once.
func (t *versionTable) allServices() []listVersion {
	t.mu.Lock()
	all := slices.Collect(maps.Values(t.services))
	t.mu.Unlock()
	slices.SortFunc(all, func(a, b listVersion) int { return strings.Compare(a.service, b.service) })
	return all
}

// findIgnoringCase returns the service whose name matches case-insensitively, as in Consul. It returns "" unless there
// is exactly one. The caller must hold mu.
func (t *versionTable) findIgnoringCase(name string) string {
	if t.byLowerName == nil {
		t.byLowerName = make(map[string]string, len(t.services))
		for name := range t.services {
			lower := strings.ToLower(name)
			if _, several := t.byLowerName[lower]; several {
				name = ""
			}
			t.byLowerName[lower] = name
		}
	}
	return t.byLowerName[strings.ToLower(name)]
}

// advanceAndGetAckWait calls advance, and returns how much longer a drain may wait for readers to acknowledge the
// oldest recent departure, or 0 if there is none. A reader acknowledges a departure by querying with an index that is
// at least the departure's. The caller sets a timer for the result, to wake the waiting drains when that time is up.
func (t *versionTable) advanceAndGetAckWait(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	for _, d := range t.recentDepartures {
		if remaining := maxAckWait - now.Sub(d.at); remaining > 0 {
			return remaining
		}
	}
	return 0
}

// advance compares the latest Snapshot with the previous one, and creates new versions. The caller must hold mu.
func (t *versionTable) advance() {
	snap := t.snapshot()
	if snap == t.current || !snap.Knowledge.MayServe() {
		return
	}
	at, first := time.Now(), t.index == 0
	index := t.index + 1 + rand.Uint64N(maxIndexStep)
	if first {
		index = uint64(at.UnixMilli())
	}
	t.recentDepartures = slices.DeleteFunc(t.recentDepartures, func(d departure) bool {
		return at.Sub(d.at) >= maxAckWait
	})
	changed, namesChanged := first, first
	registry.ForEachChange(t.current.Services, snap.Services, func(a, b *registry.Service) {
		var before, after []instance
		if b != nil {
			before = t.services[b.Name].instances
			after = instancesOf(snap, *b, before, t.describe)
		}
		if a != nil && b != nil && slices.EqualFunc(before, after, sameForReaders) {
			version := t.services[b.Name]
			version.instances = after // instancesOf reuses definitions only for the current endpoint pointers.
			t.services[b.Name] = version
			return
		}
		changed = true
		isAddedOrRemoved := a == nil || b == nil
		namesChanged = namesChanged || isAddedOrRemoved || !sameInListOfNames(before, after)
		t.replaceService(a, b, after, index, at)
	})
	if changed {
		t.index, t.checks = index, t.checks.next("", index)
	}
	if namesChanged {
		t.names, t.byLowerName = t.names.next("", index), nil
	}
	t.current = snap
}

// sameInListOfNames reports whether two versions of a service's instances give it the same entry in the list of names.
// That entry has the service's tags, and exists only if there is an instance.
func sameInListOfNames(a, b []instance) bool {
	return (len(a) == 0) == (len(b) == 0) && slices.Equal(serviceTags(a), serviceTags(b))
}

// replaceService creates a new version of a service's list. If current is nil, the service no longer exists.
func (t *versionTable) replaceService(was, current *registry.Service, instances []instance, index uint64, at time.Time) {
	if current == nil {
		t.services[was.Name].supersede()
		delete(t.services, was.Name)
		current = &registry.Service{}
	} else {
		version := t.services[current.Name].next(current.Name, index)
		version.instances = instances
		t.services[current.Name] = version
	}
	if was != nil {
		t.recordDepartures(was, current, index, at)
	}
}

// recordDepartures records the endpoints that are no longer in service.
func (t *versionTable) recordDepartures(was, current *registry.Service, index uint64, at time.Time) {
	served := make(map[netip.AddrPort]bool, len(current.Endpoints))
	for e := range current.EachServed() {
		served[e.Addr] = true
	}
	for e := range was.EachServed() {
		if !served[e.Addr] {
			t.recentDepartures = append(t.recentDepartures, departure{was.Name, e.Addr, index, at})
		}
	}
}

// departures returns the endpoints that recently left a service, each with the first index that no longer includes it.
func (t *versionTable) departures(service string, now time.Time) map[netip.AddrPort]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	left := make(map[netip.AddrPort]uint64)
	for _, d := range t.recentDepartures { // A later departure overwrites an earlier one.
		if d.service == service && now.Sub(d.at) < maxAckWait {
			left[d.addr] = d.index
		}
	}
	return left
}

// next supersedes v and returns the following version.
func (v listVersion) next(service string, index uint64) listVersion {
	v.supersede()
	return listVersion{
		service:    service,
		index:      index,
		superseded: make(chan struct{}),
		responses:  newResponseCache(),
	}
}

func (v listVersion) supersede() {
	if v.superseded != nil {
		close(v.superseded)
	}
}
