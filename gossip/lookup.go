package gossip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// lookupTimeout limits one DNS lookup. Go's resolver waits 5 s for each nameserver before it tries the next, and tries
// each of them twice.
const lookupTimeout = 30 * time.Second

// seedResolver resolves the host names of seeds, the configured addresses to join the pool through. It does so in the
// background, so that a slow or unresponsive nameserver does not delay other lookups.
type seedResolver struct {
	lookup  lookupFunc
	changed latest.Signal // Set when a lookup returns a different result than before.

	wg sync.WaitGroup

	mu     sync.Mutex
	byHost map[string]*lookupState
}

// lookupState is the latest DNS result for one host name.
type lookupState struct {
	startedAt time.Time // Start of the lookup in progress. Zero if there is none.
	addrs     []netip.Addr
	err       error // Error of the last completed lookup.
	completed bool
}

func newSeedResolver(lookup lookupFunc) *seedResolver {
	return &seedResolver{lookup: lookup, changed: latest.NewSignal(), byHost: make(map[string]*lookupState)}
}

// start begins a lookup of host, unless one is already in progress.
func (r *seedResolver) start(ctx context.Context, host string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	state := r.byHost[host]
	if state == nil {
		state = &lookupState{}
		r.byHost[host] = state
	}
	if !state.startedAt.IsZero() {
		return
	}
	state.startedAt = time.Now()
	r.wg.Go(func() {
		bounded, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		addrs, err := r.lookup(bounded, host)
		if ctx.Err() == nil {
			r.storeResult(state, addrs, err)
		}
	})
}

// storeResult records the result of a lookup. After a failure the previous addresses remain valid, unless the name no
// longer exists.
func (r *seedResolver) storeResult(state *lookupState, addrs []netip.Addr, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if dns, ok := errors.AsType[*net.DNSError](err); err != nil && (!ok || !dns.IsNotFound) {
		addrs = state.addrs
	}
	changed := !state.completed || (err == nil) != (state.err == nil) || !sameAddrs(addrs, state.addrs)
	*state = lookupState{addrs: addrs, err: err, completed: true}
	if changed {
		r.changed.Set()
	}
}

// result returns the latest result for host. start must have been called for it.
func (r *seedResolver) result(host string) lookupState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return *r.byHost[host]
}

// sameAddrs reports whether a and b contain the same addresses. It ignores the order, because nameservers rotate it.
func sameAddrs(a, b []netip.Addr) bool {
	inA := make(map[netip.Addr]bool, len(a))
	for _, addr := range a {
		inA[addr] = true
	}
	for _, addr := range b {
		if !inA[addr] {
			return false
		}
	}
	return len(a) == len(b)
}
