// Package membersync serves the members of the pool: receipts report to them how far clients are,
// links tell at once what they announce, and reminders reach those that gossip has lost.
//
// An upstream that drains waits for receipts, not for a time. The xDS server knows for each client
// which push it has acknowledged, and a receipt says that every client of the service has
// acknowledged one without the endpoint, or with it.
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
	receiptsTogether = 2 * time.Millisecond // acknowledgements are looked at this long after the first
	pendingEvery     = time.Second          // how often a draining member receives who is missing
	receiptsAtOnce   = 64                   // sends under way; each is bounded by the profile's TCP timeout
	refusedAtOnce    = 4                    // of them to members that are refused, beside the others: those may not be there at all
	refusedAfter     = 3 * time.Second      // a new member has yet to prove its address
	refusedAgain     = time.Minute          // after a send that failed
)

// Receipts reports to the members of the pool how far Envoys are with what they
// announced: that every client of the service has the endpoint, or that none has
// it any more, by what each acknowledged.
type Receipts struct {
	standings func(service string) ledger.ServiceAcks
	acked     <-chan struct{} // something may have come further
	send      func(*fleet.Member, fleet.Receipt) error
	requests  Requests
	observe   func(kind string, took time.Duration)
	logger    *slog.Logger
	latest    latest.Value[*registry.Snapshot]

	// Owned by run.
	open    map[uuid.UUID]*awaited
	seen    *registry.Snapshot // that was looked at last
	waiting []*fleet.Member    // those whose receipt may be due although the Snapshot is the same
	unasked map[string]bool    // services without a client: their members are not among those waiting
	sending *semaphore.Weighted
	denying *semaphore.Weighted // sends to those that are refused
	failed  chan uuid.UUID      // sends that did not reach their member
	freed   latest.Signal       // a send has ended: others may have waited for that
}

// Requests says what clients have in flight at an endpoint of a program that drains.
type Requests interface {
	// Idle reports whether no client reports a request.
	Idle(e loadstats.Leaver, now time.Time) bool

	// UnconfirmedMachines returns the machines (fleet.Party) of clients that may have some, for all that is reported.
	UnconfirmedMachines(e loadstats.Leaver) []netip.Addr

	// StopLingering makes clients close their connections to the endpoint once no request needs them.
	StopLingering(e loadstats.Leaver)
}

// awaited is a receipt that a member waits for.
type awaited struct {
	*parting // nil unless it is to be out, not in

	revision uint64
	asked    time.Time       // since when it has that revision; zero: it was lost, and waits for none
	refusal  string          // why this server does not serve it, to be sent to it
	endpoint *fleet.Endpoint // what is to be in, of its member
	since    time.Time
	served   time.Time // since when it is in; zero once it was out: requests of before that are in no report
	again    time.Time // not before this, after a send that failed
	clients  int       // that the last receipt spoke of
	changes  bool      // it was in before, with another weight or the like
	done     bool
	observed bool // for the metrics, once
}

// parting is how far clients are with an endpoint that is to be out.
type parting struct {
	told   time.Time    // when it last received who is missing
	unseen bool         // its connections are not seen: longer requests than lifecycle.Unseen are not waited for
	quiet  time.Time    // since then no client sends new requests to it; zero: not yet
	letGo  time.Time    // since then clients close their connections to it; zero: reports said enough
	unsure []netip.Addr // machines that may have requests in flight there
}

func (c *awaited) leaves() bool { return c.parting != nil }

// workers is how long an Envoy's worker threads may still send requests to an endpoint after the
// main thread has acknowledged that it leaves.
const workers = 25 * time.Millisecond

func NewReceipts(standings func(string) ledger.ServiceAcks, acked <-chan struct{}, send func(*fleet.Member, fleet.Receipt) error,
	requests Requests, observe func(string, time.Duration), logger *slog.Logger) *Receipts {
	return &Receipts{standings: standings, acked: acked, send: send, requests: requests, observe: observe, logger: logger,
		latest: latest.New[*registry.Snapshot](), seen: new(registry.Snapshot), open: make(map[uuid.UUID]*awaited), unasked: make(map[string]bool),
		sending: semaphore.NewWeighted(receiptsAtOnce),
		denying: semaphore.NewWeighted(refusedAtOnce),
		failed:  make(chan uuid.UUID, receiptsAtOnce), freed: latest.NewSignal()}
}

// Update hands over a Snapshot, after it was given to the xDS server. It never
// blocks; only the loop may call it.
func (r *Receipts) Update(snap *registry.Snapshot) {
	r.latest.Put(snap)
}

// Run looks at what has come further until ctx ends, and waits for the sends.
func (r *Receipts) Run(ctx context.Context) {
	defer func() {
		_ = r.sending.Acquire(context.WithoutCancel(ctx), receiptsAtOnce)
		_ = r.denying.Acquire(context.WithoutCancel(ctx), refusedAtOnce)
	}()
	snap := &registry.Snapshot{}
	again := time.NewTicker(pendingEvery)
	defer again.Stop()
	failed := false // a send has, to a member that may not be among those waiting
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

// look sends the receipts that are due to members, which are by id and include all that wait.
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
		// One that is refused waits for a receipt when it leaves, like any other.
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

// awaitedBy is what m waits for, or nil when there is nothing to say: it is neither
// served nor about to leave.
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
		if c.endpoint = &m.Endpoint; !same && c.observed { // else it is one change with the one that is under way
			c.changes, c.observed, c.since = true, false, now
		}
	}
	if c.revision != m.Revision {
		c.revision, c.asked, c.done = m.Revision, now, false
	}
	return c
}

// lost is for a member that left without notice: it waits for no
// receipt, but the time is measured.
func (r *Receipts) lost(m *fleet.Member, now time.Time) *awaited {
	c := r.open[m.ID]
	if c != nil && c.refusal != "" {
		delete(r.open, m.ID) // a new refusal is sent again
		return nil
	}
	if c != nil && !c.leaves() {
		c = &awaited{parting: new(parting), revision: m.Revision, since: now}
		r.open[m.ID] = c
	}
	return c
}

// settle sends the receipts that are due. Clients that connect after the last one count: a member
// that leaves may wait for those of an EDS server that was lost.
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

// finished reports whether no client sends requests to the program that m drains, and none reports one
// in flight; busy if that is what it waits for. Clients have the endpoint as unhealthy until then. If not all
// reports can be relied on, they then lose it, and m waits for the end of their connections.
func (r *Receipts) finished(m *fleet.Member, c *awaited, st ledger.AckStatus, now time.Time) (yes, busy bool) {
	e := leaver(m, c)
	switch {
	case !c.letGo.IsZero():
		if c.asked.After(c.letGo) || c.clients > 0 && st.Of > c.clients { // the clients of a lost EDS server may have come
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
	if !r.requests.Idle(e, now) { // also where that is not enough: earlier members know nothing of connections
		return false, true
	}
	if c.unsure = r.requests.UnconfirmedMachines(e); len(c.unsure) == 0 {
		return true, false
	}
	c.letGo, c.served = now, time.Time{}
	r.requests.StopLingering(e)
	return st.Out, false
}

// surer reports whether reports clear the program since the last receipt, in which they did not. Some gRPC
// clients keep a connection for long after its last call.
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

// refuse notifies a member once that it is not served, and why. It reports whether that is done.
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

// mail sends a receipt to a live member, and has it sent again if that fails.
func (r *Receipts) mail(ctx context.Context, m *fleet.Member, c *awaited, receipt fleet.Receipt) {
	if m.Registered != (fleet.Registered{}) && m.Liveness == fleet.Alive {
		_ = r.send(m, receipt) // it stays in this process, and needs no place
		return
	}
	places := r.sending
	if m.Quarantine != "" {
		places = r.denying
	}
	if m.Liveness != fleet.Alive || !places.TryAcquire(1) {
		c.done = c.done && m.Liveness != fleet.Alive // else again, once there is a place
		return
	}
	go func() {
		defer r.freed.Set()
		defer places.Release(1)
		if err := r.send(m, receipt); err != nil && ctx.Err() == nil {
			r.logger.Debug("receipt could not be sent", "id", m.ID, "err", err)
			select {
			case r.failed <- m.ID: // run never waits for a send
			case <-ctx.Done():
			}
		}
	}()
}

// sendAgain is for a send that failed. The address of a refused member is unproven:
// messages to it are rare.
func (c *awaited) sendAgain(now time.Time) {
	c.done, c.again = false, now.Add(pendingEvery)
	if c.refusal != "" {
		c.again = now.Add(refusedAgain)
	}
}

// kindOf names a change for the metrics.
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
