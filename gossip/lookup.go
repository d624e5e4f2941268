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
func (n *seedResolver) start(ctx context.Context, host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.byHost[host]
	if h == nil {
		h = &lookupState{}
		n.byHost[host] = h
	}
	if !h.startedAt.IsZero() {
		return
	}
	h.startedAt = time.Now()
	n.wg.Go(func() {
		bounded, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		addrs, err := n.lookup(bounded, host)
		if ctx.Err() == nil {
			n.storeResult(h, addrs, err)
		}
	})
}

// storeResult records the result of a lookup. After a failure the previous addresses remain valid, unless the name no
// longer exists.
func (n *seedResolver) storeResult(h *lookupState, addrs []netip.Addr, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if dns, ok := errors.AsType[*net.DNSError](err); err != nil && (!ok || !dns.IsNotFound) {
		addrs = h.addrs
	}
	changed := !h.completed || (err == nil) != (h.err == nil) || !sameAddrs(addrs, h.addrs)
	*h = lookupState{addrs: addrs, err: err, completed: true}
	if changed {
		n.changed.Set()
	}
}

// result returns the latest result for host. start must have been called for it.
func (n *seedResolver) result(host string) lookupState {
	n.mu.Lock()
	defer n.mu.Unlock()
	return *n.byHost[host]
}

// sameAddrs reports whether a and b contain the same addresses. It ignores the order, because nameservers rotate it.
func sameAddrs(a, b []netip.Addr) bool {
	in := make(map[netip.Addr]bool, len(a))
	for _, addr := range a {
		in[addr] = true
	}
	for _, addr := range b {
		if !in[addr] {
			return false
		}
	}
	return len(a) == len(b)
}
