package membersync

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// processChanged sends the receipts that are due after a new Snapshot, and forgets members that no longer exist.
func (r *Receipts) lookAtChanged(ctx context.Context, snap *registry.Snapshot, now time.Time) {
	changed := changedMembers(r.seen, snap)
	r.seen = snap
	var others []*fleet.Member
	for id, m := range changed {
		if m == nil || m.Role != fleet.RoleUpstream {
			delete(r.open, id)
		} else {
			others = append(others, m)
		}
	}
	fleet.SortMembers(others)
	same := slices.DeleteFunc(r.waiting, func(m *fleet.Member) bool {
		_, has := changed[m.ID]
		return has
	})
	r.look(ctx, snap, slicediff.Merge(same, others, fleet.CompareIDs), now)
}

// processWaiting sends the receipts that are due when the Snapshot has not changed. It visits only the waiting members,
// which are few even in a large pool.
func (r *Receipts) lookAtWaiting(ctx context.Context, snap *registry.Snapshot, now time.Time) {
	r.look(ctx, snap, r.waiting, now)
}

// processAll visits every member. It runs after a failed send, whose member may no longer be in the waiting list.
func (r *Receipts) lookAtAll(ctx context.Context, snap *registry.Snapshot, now time.Time) {
	r.look(ctx, snap, snap.Members, now)
}

// changedMembers returns the members whose metadata or endpoint differs between two Snapshots, keyed by ID. The value
// is nil for a member that no longer exists.
func changedMembers(was, now *registry.Snapshot) map[uuid.UUID]*fleet.Member {
	changed := make(map[uuid.UUID]*fleet.Member)
	slicediff.Shared(was.Members, now.Members, fleet.CompareIDs, func(before, m *fleet.Member) {
		if m == nil {
			changed[before.ID] = nil
		} else {
			changed[m.ID] = m
		}
	})
	note := func(h *registry.Endpoint) {
		if h == nil {
			return
		}
		if m, known := now.Member(h.ID); known {
			changed[m.ID] = m
		}
	}
	registry.ForEachChange(was.Services, now.Services, func(before, s *registry.Service) {
		slicediff.Shared(endpointsOf(before), endpointsOf(s), func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) }, func(a, b *registry.Endpoint) {
			note(a)
			note(b)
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

// addNewlySubscribed merges into members, which is sorted by ID, the members of the services that have just gained
// their first client.
func (r *Receipts) withAsked(snap *registry.Snapshot, members []*fleet.Member, of func(service string) ledger.ServiceAcks) []*fleet.Member {
	var asked []*fleet.Member
	for name := range r.unasked {
		service, exists := snap.Find(name)
		if exists && of(name).Clients() == 0 {
			continue
		}
		delete(r.unasked, name)
		for _, h := range service.Endpoints {
			if m, known := snap.Member(h.ID); known {
				asked = append(asked, m)
			}
		}
	}
	if len(asked) == 0 {
		return members
	}
	fleet.SortMembers(asked)
	return slices.CompactFunc(slicediff.Merge(members, asked, fleet.CompareIDs), func(a, b *fleet.Member) bool { return fleet.CompareIDs(a, b) == 0 })
}
