package resources

import (
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

// departure is an endpoint that is leaving or has left.
type departure struct {
	registry.Endpoint
	dead  bool   // does not answer, or is unhealthy
	stays bool   // as unhealthy until its member has left: clients report its requests in flight
	seq   uint64 // of the push that says so; 0 until it is about to be made
	until time.Time
}

// old reports whether d is no longer sent to any client.
func (d departure) old(now time.Time) bool { return now.Sub(d.until) > goneFor }

// resource is what is served under a name: an assignment, and the endpoints that left it
// lately. It does not change.
type resource struct {
	*assignment.Assignment             // of those that stay
	leaving                []departure // sorted by seq; some stream may not have acknowledged it
	gone                   []departure // every stream has; a poller may not
	canWait                bool        // it differs from the one before in endpoints that are new, or have another weight or metadata

	mu    sync.Mutex
	steps map[step]*assignment.Assignment // what after made
}

// step is what clients have in common that are sent the same after a departure.
type step struct {
	shown   int // departures
	noPanic bool
}

// nothing is the resource of a service without endpoints.
func nothing(name string) *resource { return &resource{Assignment: assignment.Empty(name)} }

// build returns the resource of a service, the one it has if nothing changed.
func (s *serving) build() *resource {
	var before *assignment.Assignment
	if s.current != nil {
		before = s.current.Assignment
	}
	a := assignment.New(s.name, assignment.WrapEndpoints(s.wanted), before)
	a.Settings = s.settings
	if before != nil && before.Equal(a) {
		a = before
	}
	r := &resource{Assignment: a, leaving: slices.Clone(s.leaving), gone: slices.Clone(s.gone), canWait: !s.hurries}
	s.hurries = false
	if s.current != nil && s.current.same(r) {
		return s.current
	}
	return r
}

// same reports whether every stream receives the same from r as from o.
func (r *resource) same(o *resource) bool {
	return r.Assignment.Equal(o.Assignment) && slices.EqualFunc(r.leaving, o.leaving, func(a, b departure) bool {
		return a.seq == b.seq && a.Addr == b.Addr && a.ID == b.ID
	})
}

// after is what a stream is sent whose client has acknowledged what was current at seq:
// the endpoints that left since are in it, as unhealthy, and those that stay. See Watcher for noPanic.
func (r *resource) after(seq uint64, noPanic bool) *assignment.Assignment {
	n := 0
	for i := range r.leaving {
		if r.leaving[i].shown(seq) {
			n++
		}
	}
	if n == 0 {
		return r.Assignment
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := step{n, noPanic}
	if a := r.steps[s]; a != nil {
		return a
	}
	if r.steps == nil {
		r.steps = make(map[step]*assignment.Assignment)
	}
	r.steps[s] = r.with(slices.DeleteFunc(slices.Clone(r.leaving), func(d departure) bool { return !d.shown(seq) }), noPanic)
	return r.steps[s]
}

// shown reports whether a client that has acknowledged what was current at seq is sent d.
func (d *departure) shown(seq uint64) bool { return d.stays || d.seq > seq }

// told reports whether such a client knows of all that leave.
func (r *resource) told(seq uint64) bool {
	return !slices.ContainsFunc(r.leaving, func(d departure) bool { return d.seq > seq })
}

// missed is what a poller receives that has what was current at seq.
func (r *resource) missed(seq uint64, now time.Time) *assignment.Assignment {
	return r.with(slices.DeleteFunc(slices.Concat(r.gone, r.leaving), func(d departure) bool { return !d.shown(seq) || d.old(now) }), false)
}

// with is the assignment with leaving in it as unhealthy. Where no more than half would
// be healthy, Envoy ignores health (its panic threshold, 50 % unless the cluster says
// otherwise): the dead are then left out at once, since they would get requests. So are those that
// stay where less than half would be healthy, but for clients with noPanic.
func (r *resource) with(leaving []departure, noPanic bool) *assignment.Assignment {
	if half := len(r.Endpoints); half <= len(leaving) {
		leaving = slices.DeleteFunc(slices.Clone(leaving), func(d departure) bool { return d.dead || d.stays && half < len(leaving) && !noPanic })
	}
	if len(leaving) == 0 {
		return r.Assignment
	}
	endpoints := slices.Clone(r.Endpoints)
	for _, d := range leaving {
		endpoints = append(endpoints, assignment.Endpoint{Endpoint: &d.Endpoint, Leaving: true})
	}
	slices.SortFunc(endpoints, func(a, b assignment.Endpoint) int { return a.Addr.Compare(b.Addr) })
	a := assignment.New(r.Name, endpoints, r.Assignment)
	a.Settings = r.Settings
	return a
}
