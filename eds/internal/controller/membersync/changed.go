package membersync

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// processChanged sends the receipts that are due after a new Snapshot, and forgets members that no longer exist. A
// receipt tells a member that all clients have acknowledged its endpoint, or its removal. To avoid visiting the whole
// pool, processChanged looks only at the members that have changed and those that are still waiting for a receipt.
func (r *Receipts) processChanged(ctx context.Context, snap *registry.Snapshot, now time.Time) {
	changed := changedMembers(r.lastSnapshot, snap)
	r.lastSnapshot = snap
	var upstreams []*fleet.Member
	for id, m := range changed {
		if m == nil || m.Role != fleet.RoleUpstream {
			delete(r.states, id)
		} else {
			upstreams = append(upstreams, m)
		}
	}
	fleet.SortMembers(upstreams)
	unchanged := slices.DeleteFunc(r.waiting, func(m *fleet.Member) bool {
		_, has := changed[m.ID]
		return has
	})
	r.process(ctx, snap, slicediff.Merge(unchanged, upstreams, fleet.CompareIDs), now)
}

// processWaiting sends the receipts that are due when the Snapshot has not changed. It visits only the waiting members,
// which are few even in a large pool, and those of the services that have just gained their first client.
func (r *Receipts) processWaiting(ctx context.Context, snap *registry.Snapshot, now time.Time) {
	r.process(ctx, snap, r.addNewlySubscribed(snap, r.waiting, now), now)
}

// processAll visits every member. It runs after a failed send, whose member may no longer be in the waiting list.
func (r *Receipts) processAll(ctx context.Context, snap *registry.Snapshot, now time.Time) {
	r.process(ctx, snap, snap.Members, now)
}

// changedMembers returns the members whose metadata or endpoint differs between two Snapshots, keyed by ID. The value
// is nil for a member that no longer exists.
func changedMembers(prev, next *registry.Snapshot) map[uuid.UUID]*fleet.Member {
	changed := make(map[uuid.UUID]*fleet.Member)
	slicediff.SortedPointers(prev.Members, next.Members, fleet.CompareIDs, func(before, m *fleet.Member) {
		if m == nil {
			changed[before.ID] = nil
		} else {
			changed[m.ID] = m
		}
	})
	markChanged := func(ep *registry.Endpoint) {
		if ep == nil {
			return
		}
		if m, known := next.Member(ep.ID); known {
			changed[m.ID] = m
		}
	}
	registry.ForEachChange(prev.Services, next.Services, func(before, s *registry.Service) {
		slicediff.SortedPointers(endpointsOf(before), endpointsOf(s),
			func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) }, func(a, b *registry.Endpoint) {
				markChanged(a)
				markChanged(b)
			})
	})
	return changed
}

// endpointsOf returns the endpoints of s, which may be nil.
func endpointsOf(s *registry.Service) []*registry.Endpoint {
	if s == nil {
		return nil
	}
	return s.Endpoints
}

// maxEagerlyScanned is the number of services without clients that can be checked at every event without a noticeable cost.
const maxEagerlyScanned = 200

// addNewlySubscribed merges into members, which is sorted by ID, the members of the services that have just gained
// their first client.
func (r *Receipts) addNewlySubscribed(snap *registry.Snapshot, members []*fleet.Member, now time.Time) []*fleet.Member {
	if len(r.unsubscribed) > maxEagerlyScanned && now.Sub(r.scannedAt) < pendingInterval {
		return members // The next tick scans them.
	}
	r.scannedAt = now
	var added []*fleet.Member
	for name := range r.unsubscribed {
		service, exists := snap.Find(name)
		if exists && r.serviceAcks(name).Clients() == 0 {
			continue
		}
		delete(r.unsubscribed, name)
		for _, ep := range service.Endpoints {
			if m, known := snap.Member(ep.ID); known {
				added = append(added, m)
			}
		}
	}
	return slicediff.Patch(members, nil, added, fleet.CompareIDs)
}
