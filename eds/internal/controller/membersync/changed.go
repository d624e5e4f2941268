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

// lookAtChanged sends the receipts that are due after another Snapshot, and forgets members that no longer exist.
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

// lookAtWaiting does so where the Snapshot is the same: among 10,000 members few wait for something else.
func (r *Receipts) lookAtWaiting(ctx context.Context, snap *registry.Snapshot, now time.Time) {
	r.look(ctx, snap, r.waiting, now)
}

// lookAtAll does so after a send has failed, to a member that may not be among those that wait.
func (r *Receipts) lookAtAll(ctx context.Context, snap *registry.Snapshot, now time.Time) {
	r.look(ctx, snap, snap.Members, now)
}

// changedMembers returns those that are not as they were, or whose endpoint is not, by id; nil for one that no longer exists.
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

// endpointsOf returns those of s, which may be nil.
func endpointsOf(s *registry.Service) []*registry.Endpoint {
	if s == nil {
		return nil
	}
	return s.Endpoints
}

// withAsked adds the members of services that have their first client to members, which are by id.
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
