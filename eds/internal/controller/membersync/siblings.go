package membersync

import (
	"cmp"
	"context"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// siblingProgress sums up the drains of a member's siblings, which its own receipts cover too. See registry.Snapshot.Siblings.
type siblingProgress struct {
	waitingFor  string // Empty once all of them are drained.
	warning     string
	clients     int
	unconfirmed []netip.Addr
}

// advanceSiblings moves the drains of the siblings of m forward.
func (r *Receipts) advanceSiblings(
	ctx context.Context,
	snap *registry.Snapshot,
	m *fleet.Member,
	acksOf func(service string) ledger.ServiceAcks,
	now time.Time,
) (p siblingProgress) {
	for _, sibling := range snap.Siblings(m) {
		if sibling.Endpoint.Health != fleet.Draining {
			p.waitingFor = "the registration of this address in service " + sibling.Service + ", whose key or token protects it: end it first"
			continue
		}
		state := r.stateFor(snap, sibling, now)
		r.sendIfDue(ctx, snap, sibling, state, acksOf(sibling.Service).StatusAt(sibling.Endpoint.Addr), now)
		if !state.done {
			p.waitingFor = cmp.Or(state.blocker, "the drain of this address in service "+sibling.Service)
		}
		p.warning = cmp.Or(p.warning, r.verdictFor(sibling, state).Warning)
		p.clients += state.clients
		p.unconfirmed = append(p.unconfirmed, state.unconfirmed...)
	}
	return p
}
