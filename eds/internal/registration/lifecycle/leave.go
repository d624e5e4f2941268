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

// End begins the end of the registration at an address, in the name of by; Leave waits for clients to finish there. It reports
// false if none was registered there for this service.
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

// Gone says whether clients have no request for an endpoint that leaves.
type Gone struct {
	Gone   bool                `json:"gone"`
	Behind string              `json:"behind,omitempty"` // who has, in words
	Unsure []openconns.Clients `json:"unsure,omitempty"` // with Gone: who may have, for all that is reported
}

// Unseen is how long a request may take to a program that leaves, where neither reports nor connections say whether one is in
// flight: longer ones may be cut off.
const Unseen = 5 * time.Second

const (
	goneWithin = time.Second           // for which an answer to another server waits
	pause      = 50 * time.Millisecond // before all are asked again
	maxKept    = 10_000                // receipts, before those are forgotten that nobody asks for
)

// Receipt takes what this server says of m's clients. A member of the pool is sent it; a program that has registered by a
// request asks for it.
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

// tidy forgets receipts of endpoints that have left. The caller holds mu.
func (f *Follower) tidy() {
	if len(f.receipts) <= maxKept {
		return
	}
	maps.DeleteFunc(f.receipts, func(id uuid.UUID, _ fleet.Receipt) bool {
		m, known := f.snap.Member(id)
		return !known || m.Liveness == fleet.Left
	})
}

// Gone says how far the clients of this server are with an endpoint that leaves. It waits a moment for them.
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

// forgotten reports whether an endpoint has ended so long ago that the registry does not know it any more.
func (f *Follower) forgotten(endpoint probe.Key) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, known := f.snap.Member(endpoint.ID)
	stands, _ := f.Store.Status(endpoint)
	return !known && !stands
}

// Leave returns once no client of any EDS server has a request for an endpoint that leaves, or when ctx is done. Where reports
// do not say so, connections do, if the endpoint is on this machine; else requests have the time Unseen.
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

// Reported returns once no client of any EDS server reports a request for an endpoint that leaves, or when ctx is done. Unsure
// are those whose reports do not say enough.
func (f *Follower) Reported(ctx context.Context, endpoint probe.Key) Gone {
	for {
		others := make(chan Gone, 1)
		go func() { others <- f.Others(ctx, endpoint) }()
		here := f.Gone(ctx, endpoint)
		there := <-others
		switch {
		case here.Gone && there.Gone:
			unsure := slices.Concat(here.Unsure, there.Unsure)
			slices.SortFunc(unsure, func(a, b openconns.Clients) int { return a.Server.Compare(b.Server) }) // they answer in any order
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

// Reaches reports whether the port of a registered endpoint accepts a connection from here.
func (f *Follower) Reaches(ctx context.Context, endpoint probe.Key) bool {
	stands, _ := f.Store.Status(endpoint)
	return stands && f.Accepts(ctx, endpoint.Addr)
}
