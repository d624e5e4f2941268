// Package membersync sends an EDS server's feedback to the members of the gossip pool. The server runs three parts:
//   - Receipts tells members when clients have acknowledged their changes.
//   - Links keeps streams open over which upstreams announce changes at once.
//   - Remind contacts members that gossip wrongly considers dead.
//
// A draining upstream waits for receipts instead of for a fixed time. The xDS server knows which update each client has
// acknowledged. A receipt says that every client of the service has acknowledged an update that removes the endpoint,
// or one that adds it.
package membersync

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	receiptsTogether = 2 * time.Millisecond // Acknowledgements are coalesced for this long.
	pendingEvery     = time.Second          // How often a draining member is told which clients are still behind.
	receiptsAtOnce   = 64                   // Each send is limited by the gossip profile's TCP timeout.
	// A separate limit for sends to rejected members, which may not exist at all.
	refusedAtOnce = 4
	// Time for a new member to prove its address before it is told of a rejection.
	refusedAfter = 3 * time.Second
	refusedAgain = time.Minute // Delay after a failed send to a rejected member.
)

// Receipts tells members when their changes have reached the clients. A receipt is a message saying that every client
// of the service has acknowledged the endpoint, or that every client has acknowledged its removal.
type Receipts struct {
	standings func(service string) ledger.ServiceAcks
	acked     <-chan struct{} // Signaled when a client has acknowledged an update or reported its load.
	send      func(*fleet.Member, fleet.Receipt) error
	requests  Requests
	observe   func(kind string, took time.Duration)
	logger    *slog.Logger
	latest    latest.Value[*registry.Snapshot]

	// Only Run uses the fields below.
	open    map[uuid.UUID]*awaited
	seen    *registry.Snapshot // The Snapshot that was processed last.
	waiting []*fleet.Member    // Members whose receipt may become due without a new Snapshot.
	unasked map[string]bool    // Services without clients. Their members are left out of waiting.
	sending *semaphore.Weighted
	denying *semaphore.Weighted // Limits sends to rejected members.
	failed  chan uuid.UUID      // Members to which a send has failed.
	freed   latest.Signal       // Signaled when a send finishes, because others may be waiting for its slot.
}

// Requests reports the requests that clients have in flight to a draining endpoint.
type Requests interface {
	// Idle reports whether no client reports a request in flight.
	Idle(e loadstats.Leaver, now time.Time) bool

	// UnconfirmedMachines returns the machines (see fleet.Party) of the clients whose load reports cannot rule out a
	// request in flight.
	UnconfirmedMachines(e loadstats.Leaver) []netip.Addr

	// StopLingering makes clients close their connections to the endpoint as soon as they are idle.
	StopLingering(e loadstats.Leaver)
}

// receiptState tracks the receipt that one member is waiting for.
type awaited struct {
	*parting // Nil unless the endpoint is being removed.

	revision uint64
	asked    time.Time       // When the member reached revision. Zero if it was lost and expects no receipt.
	refusal  string          // Why this server rejects the member, if it does.
	endpoint *fleet.Endpoint // The version of the endpoint that clients should acknowledge.
	since    time.Time
	// Since when the endpoint has been served. Zero once clients have dropped it, because reports then omit its earlier
	// requests.
	served   time.Time
	again    time.Time // Earliest time for the next send, after a failure.
	clients  int       // Number of clients in the last receipt.
	changes  bool      // The endpoint was already served, and an attribute such as its weight has changed.
	done     bool
	observed bool // The latency has been recorded in the metric.
}

// drainState tracks the progress of removing an endpoint from the clients.
type parting struct {
	told time.Time // When progress was last sent or rechecked.
	// Nobody can see the endpoint's connections, so requests get only lifecycle.UnobservedGracePeriod.
	unseen bool
	quiet  time.Time    // Since when no client sends new requests. Zero until then.
	letGo  time.Time    // When clients were told to close their connections. Zero if load reports were conclusive.
	unsure []netip.Addr // Machines that may still have requests in flight.
}

func (c *awaited) leaves() bool { return c.parting != nil }

// workerLag is how long Envoy's worker threads may keep sending requests to an endpoint after its main thread has
// acknowledged the removal.
const workers = 25 * time.Millisecond

func NewReceipts(standings func(string) ledger.ServiceAcks, acked <-chan struct{}, send func(*fleet.Member, fleet.Receipt) error,
	requests Requests, observe func(string, time.Duration), logger *slog.Logger) *Receipts {
	return &Receipts{standings: standings, acked: acked, send: send, requests: requests, observe: observe, logger: logger,
		latest: latest.New[*registry.Snapshot](), seen: new(registry.Snapshot), open: make(map[uuid.UUID]*awaited), unasked: make(map[string]bool),
		sending: semaphore.NewWeighted(receiptsAtOnce),
		denying: semaphore.NewWeighted(refusedAtOnce),
		failed:  make(chan uuid.UUID, receiptsAtOnce), freed: latest.NewSignal()}
}

// Update passes a new Snapshot to Run, after the xDS server has received it. It never blocks, and only the decision
// loop may call it.
func (r *Receipts) Update(snap *registry.Snapshot) {
	r.latest.Put(snap)
}

// Run sends receipts as clients acknowledge updates. When ctx is done, it waits for pending sends and returns.
func (r *Receipts) Run(ctx context.Context) {
	defer func() {
		_ = r.sending.Acquire(context.WithoutCancel(ctx), receiptsAtOnce)
		_ = r.denying.Acquire(context.WithoutCancel(ctx), refusedAtOnce)
	}()
	snap := &registry.Snapshot{}
	again := time.NewTicker(pendingEvery)
	defer again.Stop()
	failed := false // A send has failed, to a member that may not be in waiting.
	for {
		look := r.lookAtChanged
		select {
		case <-ctx.Done():
			return
		case snap = <-r.latest:
		case <-r.acked:
			look = r.lookAtWaiting
		case <-r.freed:
			look = r.lookAtWaiting
		case <-again.C:
			if look = r.lookAtWaiting; failed {
				look = r.lookAtAll
			}
			failed = false
		case id := <-r.failed:
			if c := r.open[id]; c != nil {
				c.sendAgain(time.Now())
				failed = true
			}
			continue
		}
		if snap.Settled {
			look(ctx, snap, time.Now())
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(receiptsTogether):
		}
	}
}

// process sends the receipts that are due, and rebuilds the waiting list. members must be sorted by ID and include all
// waiting members.
func (r *Receipts) look(ctx context.Context, snap *registry.Snapshot, members []*fleet.Member, now time.Time) {
	cached := make(map[string]ledger.ServiceAcks)
	of := func(service string) ledger.ServiceAcks {
		standings, known := cached[service]
		if !known {
			standings = r.standings(service)
			cached[service] = standings
		}
		return standings
	}
	var waiting []*fleet.Member
	for _, m := range r.withAsked(snap, members, of) {
		// A rejected member that drains waits for a receipt like any other.
		refused := m.Quarantine != "" && !(m.Endpoint.Health == fleet.Draining && m.Endpoint.Addr.IsValid())
		if m.Role != fleet.RoleUpstream {
			continue
		}
		if refused {
			if !r.refuse(ctx, m, now) {
				waiting = append(waiting, m)
			}
			continue
		}
		c := r.awaitedBy(snap, m, now)
		if c == nil || c.done && !c.leaves() {
			continue
		}
		if !c.leaves() && of(m.Service).Clients() == 0 {
			r.unasked[m.Service] = true
			continue
		}
		waiting = append(waiting, m)
		r.settle(ctx, m, c, of(m.Service).At(m.Endpoint.Addr), now)
	}
	r.waiting = waiting
}

// stateFor returns the up-to-date receipt state of m. It may return nil if m is neither served nor draining.
func (r *Receipts) awaitedBy(snap *registry.Snapshot, m *fleet.Member, now time.Time) *awaited {
	leaves := m.Endpoint.Health == fleet.Draining
	if !leaves && !snap.Serves(m) {
		return r.lost(m, now)
	}
	c := r.open[m.ID]
	if c == nil || c.leaves() != leaves || c.refusal != "" || c.asked.IsZero() && m.Liveness == fleet.Alive {
		was := c
		c = &awaited{revision: m.Revision, asked: now, endpoint: &m.Endpoint, since: now, served: now}
		if leaves {
			c.parting = &parting{unseen: m.Registered.By != "" && !m.Registered.Watched && !localaddr.Has(m.Endpoint.Addr.Addr())}
		}
		if was != nil && was.refusal == "" {
			c.served = was.served
		}
		r.open[m.ID] = c
	}
	if !leaves && c.endpoint != &m.Endpoint {
		same := c.endpoint.Equal(&m.Endpoint)
		// Otherwise the change is measured together with the one in progress.
		if c.endpoint = &m.Endpoint; !same && c.observed {
			c.changes, c.observed, c.since = true, false, now
		}
	}
	if c.revision != m.Revision {
		c.revision, c.asked, c.done = m.Revision, now, false
	}
	return c
}

// stateForLost returns the state of a member that was removed without draining. Such a member expects no receipt, but
// the latency of its removal is still measured.
func (r *Receipts) lost(m *fleet.Member, now time.Time) *awaited {
	c := r.open[m.ID]
	if c != nil && c.refusal != "" {
		delete(r.open, m.ID) // If the member is rejected again, it is told again.
		return nil
	}
	if c != nil && !c.leaves() {
		c = &awaited{parting: new(parting), revision: m.Revision, since: now}
		r.open[m.ID] = c
	}
	return c
}

// sendIfDue sends m a receipt if one is due. It sends another when more clients have connected since the last one,
// because a draining member may be waiting for the clients of a lost EDS server.
func (r *Receipts) settle(ctx context.Context, m *fleet.Member, c *awaited, st ledger.AckStatus, now time.Time) {
	receipt := fleet.Receipt{Revision: c.revision, Clients: st.Of}
	if now.Before(c.again) || c.done && st.Of <= c.clients && !r.surer(m, c, now) {
		return
	}
	left, busy := st.Out || st.ID != m.ID && st.In, false
	if c.leaves() && !st.In && m.Probe.OnBehalf && m.Liveness == fleet.Alive {
		left, busy = r.finished(m, c, st, now)
	}
	switch {
	case c.leaves() && left && st.Acked():
		receipt.State, c.done = fleet.ReceiptGone, true
		receipt.Programs, receipt.Behind = st.Programs.Count, string(fleet.MachinesOf(c.unsure))
	case !c.leaves() && st.In && st.ID == m.ID && st.Acked() && st.Of > 0:
		receipt.State, c.done = fleet.ReceiptServing, true
		receipt.Programs, receipt.Behind = st.Programs.Count, strings.Join(st.Programs.Names, ", ")
	case c.leaves() && !c.done && now.Sub(c.since) >= pendingEvery && now.Sub(c.told) >= pendingEvery:
		receipt.State, receipt.Behind, c.told = fleet.ReceiptPending, strings.Join(st.Behind, ", "), now
		if busy {
			receipt.Behind = "requests in flight"
		}
	default:
		return
	}
	if c.done && !c.observed {
		c.observed = true
		r.observe(kindOf(m, c), now.Sub(c.since))
	}
	if c.done {
		c.clients = st.Of
	}
	r.mail(ctx, m, c, receipt)
}

// checkDrained reports whether clients have stopped sending requests to m's endpoint and report none in flight. busy
// means that it is waiting for requests in flight. Until then, clients keep the endpoint, marked as unhealthy. If some
// reports are inconclusive, the endpoint is then removed from the clients, and m waits for their connections to close.
func (r *Receipts) finished(m *fleet.Member, c *awaited, st ledger.AckStatus, now time.Time) (yes, busy bool) {
	e := leaver(m, c)
	switch {
	case !c.letGo.IsZero():
		// The clients of a lost EDS server may have connected since.
		if c.asked.After(c.letGo) || c.clients > 0 && st.Of > c.clients {
			c.unsure = r.requests.UnconfirmedMachines(e)
		}
		return st.Out, false
	case !st.Acked():
		c.quiet = time.Time{}
		return false, false
	}
	if c.quiet.IsZero() {
		c.quiet = now.Add(workers)
		e.Quiet = c.quiet
	}
	// Wait for this even if it is inconclusive, because older members do not watch connections.
	if !r.requests.Idle(e, now) {
		return false, true
	}
	if c.unsure = r.requests.UnconfirmedMachines(e); len(c.unsure) == 0 {
		return true, false
	}
	c.letGo, c.served = now, time.Time{}
	r.requests.StopLingering(e)
	return st.Out, false
}

// recheckUnconfirmed reports whether load reports have confirmed some of the machines that the last receipt listed as
// unconfirmed. This matters because some gRPC clients keep a connection open long after their last call.
func (r *Receipts) surer(m *fleet.Member, c *awaited, now time.Time) bool {
	if !c.leaves() || len(c.unsure) == 0 || m.Liveness != fleet.Alive || now.Sub(c.told) < pendingEvery {
		return false
	}
	c.told = now
	left := r.requests.UnconfirmedMachines(leaver(m, c))
	still := slices.DeleteFunc(slices.Clone(c.unsure), func(m netip.Addr) bool { return !slices.Contains(left, m) })
	surer := len(still) < len(c.unsure)
	c.unsure = still
	return surer
}

func leaver(m *fleet.Member, c *awaited) loadstats.Leaver {
	e := loadstats.Leaver{Service: m.Service, Addr: m.Endpoint.Addr, Served: c.served, Quiet: c.quiet, Asked: c.asked}
	if first := c.since.Add(-lifecycle.UnobservedGracePeriod); c.unseen && e.Served.Before(first) {
		e.Served = first
	}
	return e
}

// sendDenial tells a rejected member, once, why it is not served. It reports whether that has been done.
func (r *Receipts) refuse(ctx context.Context, m *fleet.Member, now time.Time) bool {
	c := r.open[m.ID]
	if c == nil || c.refusal != m.Quarantine {
		c = &awaited{revision: m.Revision, refusal: m.Quarantine, since: now}
		r.open[m.ID] = c
	}
	if !c.done && m.Liveness == fleet.Alive && now.Sub(c.since) >= refusedAfter && !now.Before(c.again) {
		c.done = true
		r.mail(ctx, m, c, fleet.Receipt{Revision: m.Revision, State: fleet.ReceiptDenied, Behind: c.refusal})
	}
	return c.done
}

// deliver sends a receipt to a live member in the background, and arranges a retry if that fails.
func (r *Receipts) mail(ctx context.Context, m *fleet.Member, c *awaited, receipt fleet.Receipt) {
	if m.Registered != (fleet.Registered{}) && m.Liveness == fleet.Alive {
		_ = r.send(m, receipt) // A registration's receipt stays in this process and needs no slot.
		return
	}
	places := r.sending
	if m.Quarantine != "" {
		places = r.denying
	}
	if m.Liveness != fleet.Alive || !places.TryAcquire(1) {
		c.done = c.done && m.Liveness != fleet.Alive // Retry when a slot is free.
		return
	}
	go func() {
		defer r.freed.Set()
		defer places.Release(1)
		if err := r.send(m, receipt); err != nil && ctx.Err() == nil {
			r.logger.Debug("receipt could not be sent", "id", m.ID, "err", err)
			select {
			case r.failed <- m.ID: // This cannot deadlock, because Run does not wait for a send until ctx is done.
			case <-ctx.Done():
			}
		}
	}()
}

// scheduleRetry schedules another attempt after a failed send. Retries to a rejected member are rare, because its
// address is unverified.
func (c *awaited) sendAgain(now time.Time) {
	c.done, c.again = false, now.Add(pendingEvery)
	if c.refusal != "" {
		c.again = now.Add(refusedAgain)
	}
}

// changeKind returns the value of the metric's kind label.
func kindOf(m *fleet.Member, c *awaited) string {
	switch {
	case c.changes:
		return "change"
	case !c.leaves():
		return "serve"
	case m.Endpoint.Health == fleet.Draining:
		return "drain"
	default:
		return "lose"
	}
}
