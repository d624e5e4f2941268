package probe

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	maxRelays = 3 // Number of members that are asked to relay one challenge.
	// How many of the relays may be EDS servers, which could share this server's fault.
	maxEDSRelays         = 2
	maxConcurrentRelayed = 256 // Each one costs up to three small packets per relay.
	// How long the list of candidates is reused, because challenges come in bursts.
	relayCacheTTL = 100 * time.Millisecond

	// relayTimeout limits an indirect challenge, including its time in the queue. The answer must arrive before
	// the next probe times out, so that the verdict does not have to wait for it.
	relayTimeout = DefaultTimeout * 4 / 5
)

// Relays chooses and asks relays: members that challenge another member (ask it to prove that it is running) on this
// server's behalf, like the indirect probes of SWIM. A relay must be reachable from this server, and must have a
// different IP address from both this server and the challenged member.
type Relays struct {
	self     netip.Addr
	members  func() []*fleet.Member
	ask      RelayFunc
	inFlight *semaphore.Weighted

	mu          sync.Mutex
	refreshedAt time.Time
	servers     []*fleet.Member
	upstreams   []*fleet.Member
}

// RelayFunc reports whether m answers a challenge through any of the relays.
type RelayFunc func(ctx context.Context, m *fleet.Member, relays []*fleet.Member) bool

// NewRelays returns the Relays of the server at the address self.
func NewRelays(self netip.Addr, members func() []*fleet.Member, ask RelayFunc) *Relays {
	return &Relays{self: self, members: members, ask: ask, inFlight: semaphore.NewWeighted(maxConcurrentRelayed)}
}

// Challenge is like Reach, but limits the time and the number of challenges, because many probes can fail at once.
func (r *Relays) Challenge(ctx context.Context, t Target, evidence EvidenceFunc) bool {
	if t.ID == uuid.Nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	if r.inFlight.Acquire(ctx, 1) != nil {
		return false
	}
	defer r.inFlight.Release(1)
	return r.Reach(ctx, &fleet.Member{ID: t.ID, Gossip: t.Gossip}, evidence)
}

// Reach reports whether m answers other members, in case only the network path from this server is broken.
func (r *Relays) Reach(ctx context.Context, m *fleet.Member, evidence EvidenceFunc) bool {
	return r.ask(ctx, m, r.choose(m.Gossip.Addr(), evidence))
}

// choose returns up to three random relays, all at different addresses, for a challenge to the member at addr.
func (r *Relays) choose(addr netip.Addr, evidence EvidenceFunc) []*fleet.Member {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); now.Sub(r.refreshedAt) >= relayCacheTTL {
		r.refreshedAt = now
		r.refresh(evidence)
	}
	taken := []netip.Addr{r.self, addr}
	chosen := pickRelays(nil, r.servers, maxEDSRelays, &taken)
	return pickRelays(chosen, r.upstreams, maxRelays, &taken)
}

// pickRelays appends candidates to the chosen relays until there are n in total. It skips candidates whose IP address
// is in the taken list, and adds the addresses of those that it picks to that list.
func pickRelays(chosen, candidates []*fleet.Member, n int, taken *[]netip.Addr) []*fleet.Member {
	const tries = 20 // A random sample is enough in a large pool, and a small one is searched completely.
	if len(candidates) == 0 {
		return chosen
	}
	start := rand.N(len(candidates))
	for i := range min(len(candidates), tries) {
		if m := candidates[(start+i)%len(candidates)]; len(chosen) < n && !slices.Contains(*taken, m.Gossip.Addr()) {
			chosen, *taken = append(chosen, m), append(*taken, m.Gossip.Addr())
		}
	}
	return chosen
}

// refresh rebuilds the lists of candidates. An upstream must be passing its probes. For an EDS server it is enough that
// gossip reports it alive, because it has no endpoint to probe.
func (r *Relays) refresh(evidence EvidenceFunc) {
	r.servers, r.upstreams = nil, nil
	defer func() {
		rand.Shuffle(len(r.upstreams), func(i, j int) { r.upstreams[i], r.upstreams[j] = r.upstreams[j], r.upstreams[i] })
	}()
	for _, m := range r.members() {
		switch {
		case m.Liveness != fleet.Alive || m.Quarantine != "" || !m.Gossip.IsValid():
		case m.Role == fleet.RoleEDS:
			r.servers = append(r.servers, m)
		default:
			probed := evidence(KeyOf(m))
			if probed.Verdict == Good && !probed.TimedOut {
				r.upstreams = append(r.upstreams, m)
			}
		}
	}
}
