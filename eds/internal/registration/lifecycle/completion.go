package lifecycle

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	drainPollInterval = 50 * time.Millisecond // Delay before a waiting request checks the open connections again.
	// completionInterval is how often the server checks all drains. A request that waits for one is usually faster.
	completionInterval       = time.Second
	maxConcurrentCompletions = 32
	// untilCanceled is the timeout of a wait that only its context limits. The store ends every drain long before.
	untilCanceled = 6 * regstore.MaxDrainTime
)

// drain is what one observer remembers about a draining endpoint from one check to the next.
type drain struct {
	endpoint probe.Key
	// The endpoint's agent watches its connections, so only the agent can complete a drain that depends on them.
	hasAgent bool
	conns    *openconns.Connections // Nil if the endpoint is on another machine.
	graceEnd time.Time              // The end of UnobservedGracePeriod. Zero until all clients have dropped the endpoint.
}

func (t *Tracker) newDrain(endpoint probe.Key) *drain {
	d := &drain{endpoint: endpoint}
	if t.Host.HasAddr(endpoint.Addr.Addr()) {
		d.conns = t.Host.Connections(endpoint.Addr)
	}
	return d
}

// waitingFor says why clients with inconclusive load reports may still have requests in flight, or returns "".
func (d *drain) waitingFor(unconfirmed []openconns.Clients) string {
	switch {
	case len(unconfirmed) == 0:
		return ""
	case d.hasAgent:
		return "the agent is watching the connections"
	case d.conns != nil:
		return strings.Join(d.conns.WaitReasons(unconfirmed), "; ")
	case time.Now().Before(d.graceEnd):
		return "requests may be in flight: only an EDS server on the program's machine sees its connections"
	default:
		return ""
	}
}

// WaitDrained waits until no client of any EDS server has a request in flight to a draining endpoint, or until ctx is
// done. If the load reports are inconclusive, it watches the endpoint's open connections when the endpoint is on this
// machine, and otherwise waits for UnobservedGracePeriod. Finally, it waits briefly for all connections to close.
func (t *Tracker) WaitDrained(ctx context.Context, endpoint probe.Key) DrainStatus {
	return t.waitDrained(ctx, t.newDrain(endpoint))
}

// WaitDrainedWithGrace is like WaitDrained, but gives up after the timeout unless UnobservedGracePeriod has begun by then.
func (t *Tracker) WaitDrainedWithGrace(ctx context.Context, endpoint probe.Key, timeout time.Duration) DrainStatus {
	d := t.newDrain(endpoint)
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	status := t.waitDrained(limited, d)
	hasGraceBegun := d.conns == nil && !d.graceEnd.IsZero()
	if status.Drained || !hasGraceBegun || ctx.Err() != nil {
		return status
	}
	return t.waitDrained(ctx, d)
}

func (t *Tracker) waitDrained(ctx context.Context, d *drain) DrainStatus {
	var previous DrainStatus
	for {
		status := t.tryToComplete(ctx, d, untilCanceled)
		if !status.Drained && ctx.Err() != nil && previous.Behind != "" {
			return previous // An interrupted check says less than the one before it.
		}
		if status.Drained {
			t.waitClosedAtAnyServer(ctx, d)
			return status
		}
		if backoff.Sleep(ctx, drainPollInterval) != nil {
			return status
		}
		previous = status
	}
}

// waitClosedAtAnyServer runs WaitClosed at the EDS server on the endpoint's machine, if there is one. The drain must be
// complete, because only the end of the registration makes the clients close their connections.
func (t *Tracker) waitClosedAtAnyServer(ctx context.Context, d *drain) {
	t.mu.Lock()
	snap := t.snap
	t.mu.Unlock()
	if m, known := snap.Member(d.endpoint.ID); known && snap.HasSuccessor(m) {
		return // The clients keep their connections for the successor.
	}
	if d.conns != nil {
		t.WaitClosed(ctx, d.endpoint.Addr)
		return
	}
	for _, server := range t.Barrier.Servers().Active() {
		if server.Gossip.Addr() == d.endpoint.Addr.Addr() {
			t.WaitClosedAt(ctx, server, d.endpoint.Addr)
			return
		}
	}
}

// WaitClosed waits until an endpoint on this machine has no connections, for at most draintime.CloseTimeout.
func (t *Tracker) WaitClosed(ctx context.Context, addr netip.AddrPort) {
	conns := t.Host.Connections(addr)
	for conns.IsClosing(time.Now()) {
		if backoff.Sleep(ctx, openconns.PollInterval) != nil {
			return
		}
	}
}

// tryToComplete completes a drain if no client has a request in flight. It waits for the load reports up to the timeout.
func (t *Tracker) tryToComplete(ctx context.Context, d *drain, timeout time.Duration) DrainStatus {
	status := t.WaitReportedDrained(ctx, d.endpoint, timeout)
	if !status.Drained {
		return status
	}
	if d.graceEnd.IsZero() { // A client that got the drain late has sent new requests until now.
		d.graceEnd = time.Now().Add(UnobservedGracePeriod)
	}
	if reason := d.waitingFor(status.UnconfirmedClients); reason != "" {
		return DrainStatus{Behind: reason}
	}
	t.Store.Observe(d.endpoint, regstore.AnyRevision, regstore.Drained)
	warning := d.warning(status)
	if warning != "" { // Consul's API and a request without a wait have no other place for the warning.
		t.Logger.Warn("drain completed with a warning", "address", d.endpoint.Addr, "warning", warning)
	}
	return DrainStatus{Drained: true, Warning: warning}
}

// warning describes the clients and requests that a complete drain has not waited for, or returns "".
func (d *drain) warning(status DrainStatus) string {
	var warnings []string
	if status.Warning != "" {
		warnings = append(warnings, status.Warning)
	}
	hasWatchedConnections := d.conns != nil && len(status.UnconfirmedClients) > 0
	if status.MayMissRequests && !hasWatchedConnections {
		warnings = append(warnings, UnseenRequestsWarning)
	}
	return strings.Join(warnings, "; ")
}

// WaitReportedDrained waits until no client of any EDS server reports a request in flight to a draining endpoint. It
// gives up after the timeout, or when ctx is done. The result lists the clients with inconclusive reports in
// UnconfirmedClients.
func (t *Tracker) WaitReportedDrained(ctx context.Context, endpoint probe.Key, timeout time.Duration) DrainStatus {
	result := t.Barrier.Wait(ctx, barrier.Query{
		Service: t.serviceOf(endpoint),
		OnGap:   barrier.WaitForFailover,
		Local: func(ctx context.Context, _ time.Duration) barrier.Answer {
			return t.LocalDrainStatus(ctx, endpoint).forBarrier()
		},
		Remote: func(ctx context.Context, server *fleet.Member, _ time.Duration) barrier.Answer {
			status, err := t.DrainStatusAt(ctx, server, endpoint)
			if err != nil {
				return barrier.Answer{Reason: err.Error()}
			}
			return status.forBarrier()
		},
	}, timeout)
	if result.Outcome == barrier.Pending {
		return DrainStatus{Behind: strings.Join(result.WaitingFor(), "; ")}
	}
	return DrainStatus{
		Drained:            true,
		UnconfirmedClients: result.Unconfirmed,
		MayMissRequests:    result.MayMissRequests,
		Warning:            result.Gaps.Warning(),
	}
}

func (s DrainStatus) forBarrier() barrier.Answer {
	answer := barrier.Answer{Done: s.Drained, Unconfirmed: s.UnconfirmedClients, MayMissRequests: s.MayMissRequests}
	if !s.Drained && s.Behind != "" {
		answer.Behind = []string{s.Behind}
	}
	return answer
}

// serviceOf also consults the Snapshot, because the store forgets an endpoint when another process takes its address.
func (t *Tracker) serviceOf(endpoint probe.Key) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m, known := t.snap.Member(endpoint.ID); known {
		return m.Service
	}
	return t.Store.ServiceOf(endpoint)
}

// completeDrainsLoop completes the drains that this server is responsible for, until ctx is done. The request that began
// a drain may not wait for it, may give up, or may have gone to a server that has stopped since.
func (t *Tracker) completeDrainsLoop(ctx context.Context) {
	var drains map[probe.Key]*drain
	for backoff.Sleep(ctx, completionInterval) == nil {
		drains = t.completeDrains(ctx, drains)
	}
}

// completeDrains checks each drain once. It takes and returns what is remembered about the drains.
func (t *Tracker) completeDrains(ctx context.Context, previous map[probe.Key]*drain) map[probe.Key]*drain {
	current := make(map[probe.Key]*drain)
	var checks errgroup.Group
	checks.SetLimit(maxConcurrentCompletions)
	for _, r := range t.Store.Drains() {
		endpoint := probe.Key{ID: r.ID, Addr: r.Addr}
		d := previous[endpoint]
		if d == nil {
			d = t.newDrain(endpoint)
			d.hasAgent = r.ViaAgent
		}
		current[endpoint] = d
		// Without a receipt the check would block, and a few slow drains would delay all others.
		if t.hasFinalReceipt(endpoint) {
			checks.Go(func() error {
				t.tryToComplete(ctx, d, 0)
				return nil
			})
		}
	}
	_ = checks.Wait() // The goroutines never return an error.
	return current
}

// hasFinalReceipt reports whether all of this server's clients have removed the endpoint.
func (t *Tracker) hasFinalReceipt(endpoint probe.Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.receipts[endpoint.ID].State == fleet.ReceiptGone
}
