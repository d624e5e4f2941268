package lifecycle

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
)

// Deregister starts draining the endpoint at addr on behalf of the given registrar. Use WaitDrained to wait for clients
// to finish their requests. It reports false if the service has no registration at addr.
func (t *Tracker) Deregister(
	service string,
	addr netip.AddrPort,
	registrar sender.Registrar,
) (endpoint probe.Key, known bool, err error) {
	endpoint, outcome, err := t.DeregisterInstance(service, addr, "", registrar)
	return endpoint, outcome != regstore.NotRegistered, err
}

// DeregisterInstance is like Deregister. If instance is not empty, it applies only to that instance, and the endpoint
// stays in service if another instance holds the address.
func (t *Tracker) DeregisterInstance(
	service string,
	addr netip.AddrPort,
	instance string,
	registrar sender.Registrar,
) (endpoint probe.Key, outcome regstore.Outcome, err error) {
	prev, outcome, err := t.Store.End(regstore.Deregistration{
		Service:  service,
		Addr:     addr,
		Actor:    registrar.DeregisterAs(),
		Instance: instance,
	})
	endpoint = probe.Key{ID: prev.ID, Addr: addr}
	if outcome != regstore.Ended {
		return endpoint, outcome, err
	}
	t.Logger.Info("registration ended by a request",
		"service", service, "address", addr, "id", prev.ID, "actor", registrar.By, "remote", registrar.Remote)
	if prev.By == registrar.By {
		return endpoint, outcome, nil
	}
	// Ending somebody else's registration goes into the audit log.
	reason := "it was registered by " + prev.By
	if !prev.LastRequest.IsZero() {
		reason += ", and renewed at " + prev.LastRequest.Format(time.RFC3339)
	}
	t.audit(override.AuditEvent{
		Action:  override.Deregistered,
		Service: service,
		Host:    addr.String(),
		Actor:   registrar.By,
		Reason:  reason,
	})
	return endpoint, outcome, nil
}

// DrainStatus says whether clients have finished their requests to a draining endpoint. Each EDS server determines this
// for its own clients, from their acknowledgements and load reports, and records it in a receipt. The drain is complete
// when all servers agree. Where load reports cannot rule out requests in flight, the caller also has to watch the
// endpoint's open connections, or wait for a fixed time.
type DrainStatus struct {
	Drained bool   `json:"gone"`
	Behind  string `json:"behind,omitempty"` // Describes what the drain is still waiting for.
	// Clients whose load reports cannot rule out requests in flight. Only set if Drained is.
	UnconfirmedClients []openconns.Clients `json:"unsure,omitempty"`
	// Describes the missing clients that were not waited for. Every server tracks them itself, so the field is not sent
	// to other servers.
	Warning string `json:"-"`
}

// UnobservedGracePeriod is how long requests to a draining endpoint get to finish when neither load reports nor open
// connections show whether any are in flight. Longer requests may be cut off.
const UnobservedGracePeriod = 5 * time.Second

const (
	localDrainTimeout = time.Second           // How long LocalDrainStatus waits for the drain to finish.
	drainPollInterval = 50 * time.Millisecond // Delay before all servers are queried again.
	maxReceipts       = 10_000                // Above this number, the receipts of departed endpoints are deleted.
)

// RecordReceipt stores a drain receipt, which says whether this server's clients have stopped using m. Members of the
// gossip pool are sent their receipts, but registered endpoints have to query them with LocalDrainStatus.
func (t *Tracker) RecordReceipt(m *fleet.Member, r fleet.Receipt) {
	if r.State != fleet.ReceiptGone && r.State != fleet.ReceiptPending {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.receipts[m.ID] = r
	close(t.receiptArrived)
	t.receiptArrived = make(chan struct{})
}

// pruneReceipts deletes the receipts of departed endpoints if there are too many. The caller holds mu.
func (t *Tracker) pruneReceipts() {
	if len(t.receipts) <= maxReceipts {
		return
	}
	maps.DeleteFunc(t.receipts, func(id uuid.UUID, _ fleet.Receipt) bool {
		m, known := t.snap.Member(id)
		return !known || m.Liveness == fleet.Left
	})
}

// LocalDrainStatus reports whether this server's clients have finished with a draining endpoint. It waits up to
// localDrainTimeout for them.
func (t *Tracker) LocalDrainStatus(ctx context.Context, endpoint probe.Key) DrainStatus {
	ctx, cancel := context.WithTimeout(ctx, localDrainTimeout)
	defer cancel()
	for {
		t.mu.Lock()
		r, next := t.receipts[endpoint.ID], t.receiptArrived
		m, known := t.snap.Member(endpoint.ID)
		t.mu.Unlock()
		switch {
		case known && m.Liveness == fleet.Left:
			return DrainStatus{Drained: true, Warning: r.Warning}
		case r.State == fleet.ReceiptGone && r.Behind != "":
			// In a final receipt, Behind lists the machines of the clients whose load reports are inconclusive.
			return DrainStatus{
				Drained:            true,
				UnconfirmedClients: []openconns.Clients{{Server: t.LocalAddr, Machines: fleet.Machines(r.Behind)}},
				Warning:            r.Warning,
			}
		case r.State == fleet.ReceiptGone:
			return DrainStatus{Drained: true, Warning: r.Warning}
		}
		select {
		case <-next:
		case <-ctx.Done():
			return DrainStatus{Drained: t.isForgotten(endpoint), Behind: r.Behind}
		}
	}
}

// isForgotten reports whether an endpoint ended so long ago that the registry no longer knows it.
func (t *Tracker) isForgotten(endpoint probe.Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, known := t.snap.Member(endpoint.ID)
	active, _ := t.Store.Status(endpoint)
	return !known && !active
}

// WaitDrained waits until no client of any EDS server has a request in flight to a draining endpoint, or until ctx is
// done. If the load reports are inconclusive, it watches the endpoint's open connections when the endpoint is on this
// machine, and otherwise waits for UnobservedGracePeriod.
func (t *Tracker) WaitDrained(ctx context.Context, endpoint probe.Key) DrainStatus {
	host := hostos.From(ctx)
	conns := host.Connections(endpoint.Addr)
	isLocal := host.HasAddr(endpoint.Addr.Addr())
	graceEnd := time.Now().Add(UnobservedGracePeriod)
	for {
		drain := t.WaitReportedDrained(ctx, endpoint)
		if !drain.Drained {
			return drain
		}
		waitingFor := ""
		switch {
		case len(drain.UnconfirmedClients) == 0: // The load reports are conclusive, so the wait is over.
		case isLocal:
			waitingFor = strings.Join(conns.WaitReasons(drain.UnconfirmedClients), "; ")
		case time.Now().Before(graceEnd):
			waitingFor = "requests may be in flight: only an EDS server on the program's machine sees its connections"
		}
		if waitingFor == "" {
			t.Store.MarkLeft(endpoint)
			return DrainStatus{Drained: true, Warning: drain.Warning}
		}
		select {
		case <-time.After(drainPollInterval):
		case <-ctx.Done():
			return DrainStatus{Behind: waitingFor}
		}
	}
}

// WaitReportedDrained waits until no client of any EDS server reports a request in flight to a draining endpoint, or
// until ctx is done. The result lists the clients with inconclusive reports in UnconfirmedClients.
func (t *Tracker) WaitReportedDrained(ctx context.Context, endpoint probe.Key) DrainStatus {
	for {
		others := make(chan DrainStatus, 1)
		go func() { others <- t.PeerDrainStatus(ctx, endpoint) }()
		local := t.LocalDrainStatus(ctx, endpoint)
		remote := <-others
		switch {
		case local.Drained && remote.Drained:
			unsure := slices.Concat(local.UnconfirmedClients, remote.UnconfirmedClients)
			// Servers respond in any order.
			slices.SortFunc(unsure, func(a, b openconns.Clients) int { return a.Server.Compare(b.Server) })
			return DrainStatus{Drained: true, UnconfirmedClients: unsure, Warning: local.Warning}
		case ctx.Err() != nil && local.Drained:
			return remote
		case ctx.Err() != nil:
			return local
		}
		select {
		case <-time.After(drainPollInterval):
		case <-ctx.Done():
		}
	}
}

// CanReach reports whether an endpoint is registered and accepts a connection from this server.
func (t *Tracker) CanReach(ctx context.Context, endpoint probe.Key) bool {
	active, _ := t.Store.Status(endpoint)
	return active && t.Accepts(ctx, endpoint.Addr)
}
