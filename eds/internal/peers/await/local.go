package await

import (
	"context"
	"encoding/json"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const ackedTogether = 2 * time.Millisecond // acknowledgements are looked at this long after the first

// Standings say what the clients of one service have acknowledged, at one moment.
type Standings interface {
	At(addr netip.AddrPort) ledger.AckStatus
}

// LocalOptions are what a Local learns from. Standings, Cluster and Route are not called before there
// is a Snapshot that is settled.
type LocalOptions struct {
	Standings func(service string) Standings
	Cluster   func(service string) ledger.AckStatus // as the cluster is now
	Route     func(r fleet.Route) ledger.AckStatus  // as the route is now
	StampOf   func(id string) (replica.Stamp, uint64)
	Acked     <-chan struct{} // clients may have come further
}

// Local answers questions about the clients of this EDS server. Its methods may be called
// from any goroutine, but for Run.
type Local struct {
	LocalOptions
	updated latest.Signal
	snap    atomic.Pointer[registry.Snapshot]

	mu    sync.Mutex
	next  chan struct{}  // closed when what is known may have changed
	known map[about]view // since then
}

// about is what a Question asks for: endpoints of a service, beside its cluster or not, or a route.
type about struct {
	service, route string
	cluster        bool
}

// view is what is known of the clients of one service, or one route.
type view struct {
	snap      *registry.Snapshot // the clients were sent this one, or a later one
	standings Standings
	resource  ledger.AckStatus // of the cluster or the route
}

// NewLocal returns a Local that knows of no change until Run.
func NewLocal(opts LocalOptions) *Local {
	l := &Local{LocalOptions: opts, updated: latest.NewSignal(), next: make(chan struct{}), known: make(map[about]view)}
	l.snap.Store(&registry.Snapshot{})
	return l
}

// Update receives a Snapshot after the xDS server has. It never blocks.
func (l *Local) Update(snap *registry.Snapshot) {
	l.snap.Store(snap)
	l.updated.Set()
}

// Run wakes those who wait until ctx ends.
func (l *Local) Run(ctx context.Context) {
	rest := time.NewTimer(0)
	defer rest.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.Acked:
		case <-l.updated:
		}
		l.wake()
		rest.Reset(ackedTogether)
		select {
		case <-ctx.Done():
			return
		case <-rest.C:
		}
	}
}

func (l *Local) wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.next)
	l.next = make(chan struct{})
	clear(l.known)
}

// look returns what is known of a service or a route, and a channel that is closed when that
// changes. Those who wait for the same share one look.
func (l *Local) look(of about) (view, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v, ok := l.known[of]
	if !ok {
		v.snap = l.snap.Load() // before the standings: these are as new at least
		switch {
		case !v.snap.Settled:
		case of.route != "":
			r, _ := fleet.ParseRoute(of.route) // decodeQuestion has read it
			v.resource = l.Route(r)
		default:
			v.standings = l.Standings(of.service)
			if of.cluster {
				v.resource = l.Cluster(of.service)
			}
		}
		l.known[of] = v
	}
	return v, l.next
}

// Ask returns once every client has acknowledged what q asks for, or after its hold with
// what is in the way.
func (l *Local) Ask(ctx context.Context, q Question) Answer {
	ctx, cancel := context.WithTimeout(ctx, q.hold())
	defer cancel()
	revision, received := uint64(0), false
	for {
		v, next := l.look(about{q.Service, q.Route, q.Cluster})
		if !received {
			revision, received = l.received(q)
		}
		var a Answer
		switch {
		case !v.snap.Settled:
			a.Reason = "it has not settled"
		case !received || v.snap.Revision < revision:
			a.Reason = "it has not received the override"
		case q.Route != "":
			a.Acked = true
			a.add(v.resource)
		default:
			a = q.judge(v.standings)
			a.add(v.resource)
		}
		if a.Acked {
			return a
		}
		select {
		case <-next:
		case <-ctx.Done():
			return a
		}
	}
}

// received reports whether this server has the overrides that q is about, and a revision
// that has them.
func (l *Local) received(q Question) (revision uint64, ok bool) {
	for id, stamp := range q.Overrides {
		have, now := l.StampOf(id)
		if have.Compare(stamp) < 0 {
			return 0, false
		}
		revision = max(revision, now)
	}
	return revision, true
}

// Answer answers another EDS server.
func (l *Local) Answer(ctx context.Context, question []byte) []byte {
	q, err := decodeQuestion(question)
	var a Answer
	if err != nil {
		a.Reason = err.Error()
	} else {
		a = l.Ask(ctx, q)
	}
	b, _ := json.Marshal(a) // a struct of texts
	return b
}
