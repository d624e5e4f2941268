package await

import (
	"context"
	"encoding/json"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// wakeCoalesceInterval is the minimum time between wake-ups, so that a burst of ACKs is handled together.
const wakeCoalesceInterval = 2 * time.Millisecond

// ServiceAcks is a snapshot of what the clients of one service have acknowledged.
type ServiceAcks interface {
	StatusAt(addr netip.AddrPort) ledger.AckStatus
}

// LocalOptions holds the data sources of a Local. ServiceAcks, Cluster and Route are not called until Update has
// received a settled Snapshot, meaning one from after the server has finished discovering the fleet.
type LocalOptions struct {
	ServiceAcks func(service string) ServiceAcks
	Cluster     func(service string) ledger.AckStatus // ACKs for the current version of a service's cluster.
	Route       func(r fleet.Route) ledger.AckStatus  // ACKs for the current version of a route.
	// OpenRequests returns the requests in flight to a service's drained endpoints.
	OpenRequests func(service string) loadstats.OpenRequests
	// MissedContainer describes a container that the override with the given ID should take out of service, but whose
	// address it leaves in service. It returns "" if this server knows none.
	MissedContainer func(snap *registry.Snapshot, id string) string
	// StampOf returns the version timestamp of an override, and a store revision that includes that version.
	StampOf func(id string) (replica.Stamp, uint64)
	Acked   <-chan struct{} // Acked signals that clients may have acknowledged something.
}

// Local answers a Question, which asks whether clients have acknowledged (ACKed) a given state, for this EDS server's
// own xDS clients. Its methods are safe for concurrent use, except that only one goroutine may call Run.
type Local struct {
	LocalOptions
	updated latest.Signal
	snap    atomic.Pointer[registry.Snapshot]

	mu      sync.Mutex
	changed chan struct{}        // Closed and replaced whenever the ACK state may have changed.
	cache   map[subject]ackState // States computed since the last wake-up.
}

// subject identifies what a Question is about: a route, or a service's endpoints and optionally its cluster.
type subject struct {
	service, route string
	cluster        bool
}

// ackState is what the clients have acknowledged for one subject.
type ackState struct {
	snap      *registry.Snapshot // The clients have been sent this Snapshot or a later one.
	endpoints ServiceAcks
	resource  ledger.AckStatus // ACKs for the cluster or the route.
}

// NewLocal returns a Local. It does not notice changes until Run is called.
func NewLocal(opts LocalOptions) *Local {
	l := &Local{
		LocalOptions: opts,
		updated:      latest.NewSignal(),
		changed:      make(chan struct{}),
		cache:        make(map[subject]ackState),
	}
	l.snap.Store(&registry.Snapshot{})
	return l
}

// Update records a new Snapshot. Call it only after the xDS server has received that Snapshot. It never blocks.
func (l *Local) Update(snap *registry.Snapshot) {
	l.snap.Store(snap)
	l.updated.Set()
}

// Run wakes the goroutines that are blocked in Ask whenever an ACK or a Snapshot arrives, until ctx is done.
func (l *Local) Run(ctx context.Context) {
	pause := time.NewTimer(0)
	defer pause.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.Acked:
		case <-l.updated:
		}
		l.wake()
		pause.Reset(wakeCoalesceInterval)
		select {
		case <-ctx.Done():
			return
		case <-pause.C:
		}
	}
}

func (l *Local) wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.changed)
	l.changed = make(chan struct{})
	clear(l.cache)
}

// currentState returns the ACK state of a subject, and a channel that is closed when it may have changed. The result is
// cached, so waiters for the same subject share the work.
func (l *Local) currentState(key subject) (ackState, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	state, ok := l.cache[key]
	if !ok {
		state.snap = l.snap.Load() // Load this first, so that the ACK state is at least as new.
		switch {
		case !state.snap.Knowledge.HasSettled():
		case key.route != "":
			r, _ := fleet.ParseRoute(key.route) // decodeQuestion has validated the route.
			state.resource = l.Route(r)
		default:
			state.endpoints = l.ServiceAcks(key.service)
			if key.cluster {
				state.resource = l.Cluster(key.service)
			}
		}
		l.cache[key] = state
	}
	return state, l.changed
}

// Ask waits until every local client has acknowledged the state that q describes. If q.Hold elapses first, the answer
// says what is still missing.
func (l *Local) Ask(ctx context.Context, q Question) Answer {
	ctx, cancel := context.WithTimeout(ctx, q.holdDuration())
	defer cancel()
	revision, received := uint64(0), false
	for {
		state, changed := l.currentState(subject{q.Service, q.Route, q.Cluster})
		if !received {
			revision, received = l.hasOverrides(q.Overrides)
		}
		var a Answer
		switch {
		case !state.snap.Knowledge.HasSettled():
			a.Reason = "it has not settled"
		case !received || state.snap.Revision < revision:
			a.Reason = "it has not received the override"
		case q.Route != "":
			a.Acked = true
			a.add(state.resource)
		default:
			a = q.evaluate(state.endpoints)
			a.add(state.resource)
			if q.Idle {
				a.addRequests(l.OpenRequests(q.Service), q.NotServed)
			}
		}
		if a.Acked && !a.Busy {
			return l.checkDrains(q, state.snap, a)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return l.checkDrains(q, state.snap, a)
		}
	}
}

// checkDrains returns a, unless that would confirm a drain which misses a container. The Question cannot list such a
// container's address, because only the server of its agent knows it.
func (l *Local) checkDrains(q Question, snap *registry.Snapshot, a Answer) Answer {
	if !a.Acked || !q.Idle {
		return a
	}
	for id := range q.Overrides {
		if reason := l.MissedContainer(snap, id); reason != "" {
			return Answer{Reason: reason, IsFinal: true}
		}
	}
	return a
}

// AwaitSettled waits until the server has finished discovering the fleet. It reports false if ctx is done first.
func (l *Local) AwaitSettled(ctx context.Context) bool {
	return l.awaitSnapshot(ctx, func(snap *registry.Snapshot) bool { return snap.Knowledge.HasSettled() })
}

// AwaitOverrides waits for a Snapshot that includes these versions of overrides, or later ones. It reports false if ctx
// is done first.
func (l *Local) AwaitOverrides(ctx context.Context, stamps map[string]replica.Stamp) bool {
	revision, received := uint64(0), false
	return l.awaitSnapshot(ctx, func(snap *registry.Snapshot) bool {
		if !received {
			revision, received = l.hasOverrides(stamps)
		}
		return received && snap.Revision >= revision
	})
}

func (l *Local) awaitSnapshot(ctx context.Context, isWanted func(*registry.Snapshot) bool) bool {
	for {
		l.mu.Lock()
		changed := l.changed
		l.mu.Unlock()
		if isWanted(l.snap.Load()) {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// hasOverrides reports whether this server has received the given overrides. If so, it also returns a store revision
// that includes them.
func (l *Local) hasOverrides(stamps map[string]replica.Stamp) (revision uint64, ok bool) {
	for id, stamp := range stamps {
		localStamp, storeRevision := l.StampOf(id)
		if localStamp.Compare(stamp) < 0 {
			return 0, false
		}
		revision = max(revision, storeRevision)
	}
	return revision, true
}

// Answer handles an encoded Question from another EDS server.
func (l *Local) Answer(ctx context.Context, question []byte) []byte {
	q, err := decodeQuestion(question)
	var a Answer
	if err != nil {
		a.Reason = err.Error()
	} else {
		a = l.Ask(ctx, q)
	}
	b, _ := json.Marshal(a) // Encoding this type cannot fail.
	return b
}
