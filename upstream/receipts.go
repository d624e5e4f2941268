package upstream

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
)

const (
	// lookEvery is the interval at which a drain checks which EDS servers exist.
	lookEvery = 50 * time.Millisecond

	// orphaned is how long an Envoy may take to find another EDS server once the pool knows that its
	// own is lost: the longest back-off of the bootstrap, what is left of its keepalive if a machine was lost,
	// and a margin. Until then no EDS server reports about this Envoy.
	orphaned = 4 * time.Second

	// unaccounted bounds the wait until as many clients as a crashed EDS server had have
	// connected to the others: an Envoy with a slow keepalive, or none, takes longer than
	// orphaned.
	unaccounted = 20 * time.Second

	// meet is how long a drain waits for the first member of the pool: an EDS server that is
	// being joined may already send Envoys this endpoint.
	meet = 500 * time.Millisecond

	// applied is how long an Envoy may take to apply an acknowledged update in its worker
	// threads. Measured times are fractions of it.
	applied = 25 * time.Millisecond

	// complainEvery limits the log lines about EDS servers that refuse this upstream: all
	// servers of a pool report the same, and any member may.
	complainEvery = 10 * time.Second
)

// ErrNotDrained is wrapped by Drain's error when the drain timeout, or Undrain,
// ended it.
var ErrNotDrained = errors.New("not every Envoy has confirmed the removal")

// ledger keeps the latest receipt of each EDS server.
type ledger struct {
	mu       sync.Mutex
	receipts map[uuid.UUID]fleet.Receipt
	served   map[uuid.UUID][]tally // the Envoys of each EDS server while it serves the endpoint, in the order of time
	changed  chan struct{}         // closed, and replaced, when receipts changes
}

func newLedger() *ledger {
	return &ledger{receipts: make(map[uuid.UUID]fleet.Receipt), served: make(map[uuid.UUID][]tally), changed: make(chan struct{})}
}

// note keeps r unless an earlier receipt is about a later announcement, or about the same one
// in a later state.
func (l *ledger) note(r fleet.Receipt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if old := l.receipts[r.Server]; r.Revision < old.Revision || r.Revision == old.Revision && r.State < old.State {
		return
	}
	l.receipts[r.Server] = r
	if r.State == fleet.ReceiptServing {
		l.served[r.Server] = appendTally(l.served[r.Server], tally{time.Now(), r})
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

// maxReceipts is how many servers' receipts are kept before those of servers that are no
// members are dropped: without an EDS key, a holder of the gossip key can invent servers.
const maxReceipts = 64

// trim drops the receipts of servers that are not among members, by id, once there are many.
func (l *ledger) trim(members []*fleet.Member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.receipts) < maxReceipts {
		return
	}
	for id := range l.receipts {
		if _, known := fleet.FindMember(members, id); !known {
			delete(l.receipts, id)
			delete(l.served, id)
		}
	}
}

// clear drops all receipts: those for one id do not apply to the next.
func (l *ledger) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.receipts)
	clear(l.served)
}

// gone returns the servers that have not yet confirmed that all Envoys have removed the
// endpoint, with the reason, how many clients the others have, and a channel that is closed at
// the next receipt.
func (l *ledger) gone(servers []uuid.UUID, revision uint64) (behind []string, clients int, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range servers {
		r := l.receipts[id]
		switch {
		case r.Revision >= revision && r.State == fleet.ReceiptGone:
			clients += r.Clients
		case r.Revision >= revision && r.Behind != "":
			behind = append(behind, fmt.Sprintf("eds server %s waits for %s", id, r.Behind))
		default:
			behind = append(behind, fmt.Sprintf("eds server %s has not answered", id))
		}
	}
	return behind, clients, l.changed
}

// standing is how far a drain has come.
type standing struct {
	behind  []string        // what it waits for; none: it is complete
	clients int             // that have removed the endpoint
	unknown error           // some clients could not be accounted for
	changed <-chan struct{} // closed at the next receipt
}

// standing returns the state of the drain that began at a time and announced revision.
func (l *ledger) standing(members []*fleet.Member, revision uint64, began time.Time) (st standing) {
	s, now := serversOf(members, began), time.Now()
	st.behind, st.clients, st.changed = l.gone(s.here, revision)
	if now.Before(s.until) {
		st.behind = append(st.behind, "an EDS server was lost, and its Envoys have yet to find another")
	}
	if len(st.behind) > 0 {
		return st
	}
	if n := l.missing(s, envoys); n > 0 {
		why := fmt.Sprintf("an EDS server was lost, and %d of its Envoys have not reached another", n)
		if st.unknown = fmt.Errorf("%w: %s", ErrNotDrained, why); now.Before(s.slow) {
			st.behind = append(st.behind, why)
		}
	}
	if n := l.missing(s, programs); n > 0 { // those that have not left it by now do not: see gRFC A71
		st.unknown = errors.Join(st.unknown, fmt.Errorf("%w: an EDS server was lost, and %d of its gRPC programs have not reached another and may still call this endpoint "+
			"(it had %s): give them one DNS name for all EDS servers", ErrNotDrained, n, l.programsOf(s)))
	}
	return st
}

// awaitGone waits until every EDS server of the pool has confirmed that all Envoys have removed
// the endpoint, and returns the number of these Envoys.
func (r *Registration) awaitGone(ctx context.Context, revision uint64) (clients int, err error) {
	if time.Since(r.since) < 2*meet && len(r.opts.seeds) > 0 {
		select {
		case <-r.Joined():
		case <-time.After(meet):
		case <-ctx.Done():
		case <-r.done:
		}
	}
	began := time.Now()
	d := drain{ledger: r.ledger, began: began, revision: revision, asked: began}
	if r.Member().Probe.OnBehalf {
		d.again = r.announceAgain
	}
	timeout := time.NewTimer(r.opts.drainTimeout)
	defer timeout.Stop()
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	open := openconns.New(r.Member().Endpoint.Addr)
	for settled := false; ; {
		members := r.pool.Load().Members()
		st := d.standing(members)
		if len(st.behind) == 0 && !settled {
			if err := r.settle(ctx, st.clients); err != nil {
				return st.clients, errors.Join(st.unknown, err)
			}
			settled = true
			look.Reset(openconns.Every)
		}
		if len(st.behind) == 0 {
			st.behind = open.Waits(r.ledger.unsure(members))
		}
		r.waits.Store(&st.behind)
		if len(st.behind) == 0 {
			return st.clients, st.unknown
		}
		if r.Member().Endpoint.Health != fleet.Draining {
			return 0, fmt.Errorf("the drain was undone: %w", ErrNotDrained)
		}
		select {
		case <-st.changed:
		case <-look.C:
		case <-timeout.C:
			return 0, fmt.Errorf("drained for %s: %w: %s", r.opts.drainTimeout, ErrNotDrained, strings.Join(st.behind, "; "))
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-r.done:
			return 0, ErrClosed
		}
	}
}

// settle waits until the Envoys' worker threads have applied the removal.
func (r *Registration) settle(ctx context.Context, clients int) error {
	if clients == 0 {
		return nil
	}
	select {
	case <-time.After(applied):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-r.done:
		return ErrClosed
	}
}

// received records a receipt, and logs the first one that confirms that the endpoint is in
// service. Only watch calls it.
func (r *Registration) received(receipt fleet.Receipt) {
	if receipt.State == fleet.ReceiptDenied {
		r.refused(receipt)
		return
	}
	r.ledger.trim(r.pool.Load().Members())
	r.ledger.note(receipt)
	if receipt.State != fleet.ReceiptServing {
		return
	}
	r.denied.Store(nil)
	r.serving.Do(func() {
		r.opts.log.Info("endpoint in service", "envoys", receipt.Clients, "after", time.Since(r.since).Round(time.Millisecond),
			"service", r.Member().Service, "eds_server", receipt.Server)
		close(r.ready)
	})
}

// refused logs why an EDS server does not serve the endpoint. An operator has to fix that.
func (r *Registration) refused(receipt fleet.Receipt) {
	r.denied.Store(&receipt.Behind)
	if now := time.Now(); now.Sub(r.complained) >= complainEvery {
		r.complained = now
		r.opts.log.Warn("an EDS server refuses to serve this endpoint", "service", r.Member().Service, "reason", receipt.Behind, "eds_server", receipt.Server)
	}
}

// unsure returns the EDS servers among members whose receipts say that clients may have requests in flight.
func (l *ledger) unsure(members []*fleet.Member) (from []openconns.Clients) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range members {
		if r := l.receipts[m.ID]; r.State == fleet.ReceiptGone && r.Behind != "" {
			from = append(from, openconns.Clients{Server: m.Gossip.Addr(), Machines: fleet.Machines(r.Behind)})
		}
	}
	return from
}
