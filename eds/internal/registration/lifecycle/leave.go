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
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
)

// Deregister starts draining the endpoint at addr on behalf of by. Use WaitDrained to wait for clients to finish their
// requests. It reports false if the service has no registration at addr.
func (f *Follower) End(service string, addr netip.AddrPort, by sender.Registrar) (endpoint probe.Key, known bool, err error) {
	was, known, err := f.Store.Deregister(service, addr, by.DeregisterAs())
	endpoint = probe.Key{ID: was.ID, Addr: addr}
	if err != nil || !known || was.State == regstore.Leaving || was.State == regstore.Left {
		return endpoint, known, err
	}
	f.Logger.Info("registration ended by a request", "service", service, "address", addr, "id", was.ID, "actor", by.By, "remote", by.Remote)
	if was.By == by.By {
		return endpoint, true, nil
	}
	reason := "it was registered by " + was.By
	if !was.LastRequest.IsZero() {
		reason += ", and renewed at " + was.LastRequest.Format(time.RFC3339)
	}
	f.note(override.Done{Action: override.Deregistered, Service: service, Host: addr.String(), Actor: by.By, Reason: reason})
	return endpoint, true, nil
}

// DrainStatus says whether clients have finished their requests to a draining endpoint.
type Gone struct {
	Gone   bool   `json:"gone"`
	Behind string `json:"behind,omitempty"` // Describes what the drain is still waiting for.
	// Clients whose load reports cannot rule out requests in flight. Only set if Drained is.
	Unsure []openconns.Clients `json:"unsure,omitempty"`
}

// UnobservedGracePeriod is how long requests to a draining endpoint get to finish when neither load reports nor open
// connections show whether any are in flight. Longer requests may be cut off.
const Unseen = 5 * time.Second

const (
	goneWithin = time.Second           // How long LocalDrainStatus waits for the drain to finish.
	pause      = 50 * time.Millisecond // Delay before all servers are queried again.
	maxKept    = 10_000                // Above this number, the receipts of departed endpoints are deleted.
)

// RecordReceipt stores a drain receipt, which says whether this server's clients have stopped using m. Members of the
// gossip pool are sent their receipts, but registered endpoints have to query them with LocalDrainStatus.
func (f *Follower) Receipt(m *fleet.Member, r fleet.Receipt) {
	if r.State != fleet.ReceiptGone && r.State != fleet.ReceiptPending {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.receipts[m.ID] = r
	close(f.next)
	f.next = make(chan struct{})
}

// pruneReceipts deletes the receipts of departed endpoints if there are too many. The caller holds mu.
func (f *Follower) tidy() {
	if len(f.receipts) <= maxKept {
		return
	}
	maps.DeleteFunc(f.receipts, func(id uuid.UUID, _ fleet.Receipt) bool {
		m, known := f.snap.Member(id)
		return !known || m.Liveness == fleet.Left
	})
}

// LocalDrainStatus reports whether this server's clients have finished with a draining endpoint. It waits up to
// localDrainTimeout for them.
func (f *Follower) Gone(ctx context.Context, endpoint probe.Key) Gone {
	ctx, cancel := context.WithTimeout(ctx, goneWithin)
	defer cancel()
	for {
		f.mu.Lock()
		r, next := f.receipts[endpoint.ID], f.next
		m, known := f.snap.Member(endpoint.ID)
		f.mu.Unlock()
		switch {
		case known && m.Liveness == fleet.Left:
			return Gone{Gone: true}
		case r.State == fleet.ReceiptGone && r.Behind != "":
			return Gone{Gone: true, Unsure: []openconns.Clients{{Server: f.Home, Machines: fleet.Machines(r.Behind)}}}
		case r.State == fleet.ReceiptGone:
			return Gone{Gone: true}
		}
		select {
		case <-next:
		case <-ctx.Done():
			return Gone{Gone: f.forgotten(endpoint), Behind: r.Behind}
		}
	}
}

// isForgotten reports whether an endpoint ended so long ago that the registry no longer knows it.
func (f *Follower) forgotten(endpoint probe.Key) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, known := f.snap.Member(endpoint.ID)
	stands, _ := f.Store.Status(endpoint)
	return !known && !stands
}

// WaitDrained waits until no client of any EDS server has a request in flight to a draining endpoint, or until ctx is
// done. If the load reports are inconclusive, it watches the endpoint's open connections when the endpoint is on this
// machine, and otherwise waits for UnobservedGracePeriod.
func (f *Follower) Leave(ctx context.Context, endpoint probe.Key) Gone {
	open, seen, end := openconns.New(endpoint.Addr), localaddr.Has(endpoint.Addr.Addr()), time.Now().Add(Unseen)
	for {
		gone := f.Reported(ctx, endpoint)
		if !gone.Gone {
			return gone
		}
		behind := ""
		switch {
		case len(gone.Unsure) == 0:
		case seen:
			behind = strings.Join(open.Waits(gone.Unsure), "; ")
		case time.Now().Before(end):
			behind = "requests may be in flight: only an EDS server on the program's machine sees its connections"
		}
		if behind == "" {
			f.Store.MarkLeft(endpoint)
			return Gone{Gone: true}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return Gone{Behind: behind}
		}
	}
}

// WaitReportedDrained waits until no client of any EDS server reports a request in flight to a draining endpoint, or
// until ctx is done. The result lists the clients with inconclusive reports in Unsure.
func (f *Follower) Reported(ctx context.Context, endpoint probe.Key) Gone {
	for {
		others := make(chan Gone, 1)
		go func() { others <- f.Others(ctx, endpoint) }()
		here := f.Gone(ctx, endpoint)
		there := <-others
		switch {
		case here.Gone && there.Gone:
			unsure := slices.Concat(here.Unsure, there.Unsure)
			// Servers respond in any order.
			slices.SortFunc(unsure, func(a, b openconns.Clients) int { return a.Server.Compare(b.Server) })
			return Gone{Gone: true, Unsure: unsure}
		case ctx.Err() != nil && here.Gone:
			return there
		case ctx.Err() != nil:
			return here
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// CanReach reports whether an endpoint is registered and accepts a connection from this server.
func (f *Follower) Reaches(ctx context.Context, endpoint probe.Key) bool {
	stands, _ := f.Store.Status(endpoint)
	return stands && f.Accepts(ctx, endpoint.Addr)
}
