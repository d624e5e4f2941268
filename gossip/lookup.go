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

// seedResolver resolves the host names of seeds in the background, so that a slow or unresponsive nameserver does not
// delay other lookups.
type names struct {
	lookup lookupFunc
	news   latest.Signal // Set when a lookup returns a different result than before.

	wg sync.WaitGroup

	mu     sync.Mutex
	byHost map[string]*hostName
}

// lookupState is the latest DNS result for one host name.
type hostName struct {
	since time.Time // Start of the lookup in progress. Zero if there is none.
	addrs []netip.Addr
	err   error // Error of the last completed lookup.
	ended bool
}

func newNames(lookup lookupFunc) *names {
	return &names{lookup: lookup, news: latest.NewSignal(), byHost: make(map[string]*hostName)}
}

// start begins a lookup of host, unless one is already in progress.
func (n *names) start(ctx context.Context, host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.byHost[host]
	if h == nil {
		h = &hostName{}
		n.byHost[host] = h
	}
	if !h.since.IsZero() {
		return
	}
	h.since = time.Now()
	n.wg.Go(func() {
		bounded, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		addrs, err := n.lookup(bounded, host)
		if ctx.Err() == nil {
			n.end(h, addrs, err)
		}
	})
}

// storeResult records the result of a lookup. After a failure the previous addresses remain valid, unless the name no
// longer exists.
func (n *names) end(h *hostName, addrs []netip.Addr, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if dns, ok := errors.AsType[*net.DNSError](err); err != nil && (!ok || !dns.IsNotFound) {
		addrs = h.addrs
	}
	news := !h.ended || (err == nil) != (h.err == nil) || !sameAddrs(addrs, h.addrs)
	*h = hostName{addrs: addrs, err: err, ended: true}
	if news {
		n.news.Set()
	}
}

// result returns the latest result for host. start must have been called for it.
func (n *names) known(host string) hostName {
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
