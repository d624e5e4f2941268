package events

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// pendingEvent is an Event that has not been encoded or numbered yet.
type pendingEvent struct {
	kind Kind
	data any
}

// diffSnapshots lists what changed between two Snapshots: members, endpoints and guards. A guard keeps a service's
// endpoints in service when too many stop responding at once.
//
// All diff functions in this file walk two sorted lists in step. Their callbacks receive the old and the new version of
// an item, and one of them is nil if the item was added or removed.
func diffSnapshots(was, current *registry.Snapshot) []pendingEvent {
	var pending []pendingEvent
	slicediff.SortedPointers(was.Members, current.Members, fleet.CompareIDs, func(a, b *fleet.Member) {
		if change := changeOf(a, b, func() bool { return sameMember(a, b) }); change != "" {
			pending = append(pending, pendingEvent{KindMember, memberEvent(change, newerOf(a, b))})
		}
	})
	registry.ForEachChange(was.Services, current.Services, func(a, b *registry.Service) {
		pending = append(pending, diffEndpoints(newerOf(a, b), endpointsOf(a), endpointsOf(b))...)
		pending = append(pending, diffGuards(a, b)...)
	})
	// An isolated server reaches no endpoint and keeps all of them in service, which is reported as a guard without a
	// service.
	if was.Knowledge.IsIsolated() != current.Knowledge.IsIsolated() {
		pending = append(pending, pendingEvent{KindGuard, Guard{Change: addedOrRemoved(current.Knowledge.IsIsolated())}})
	}
	return pending
}

func diffEndpoints(service *registry.Service, was, current []*registry.Endpoint) []pendingEvent {
	var pending []pendingEvent
	slicediff.SortedPointers(addressOwners(was), addressOwners(current),
		func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) }, func(a, b *registry.Endpoint) {
			if change := changeOf(a, b, func() bool { return sameEndpoint(a, b) }); change != "" {
				pending = append(pending, pendingEvent{KindEndpoint, endpointEvent(change, service, newerOf(a, b))})
			}
		})
	return pending
}

// addressOwners returns the first endpoint at each address, which is the one that owns it. The others only claim the
// address.
func addressOwners(endpoints []*registry.Endpoint) []*registry.Endpoint {
	for i := 1; i < len(endpoints); i++ {
		if endpoints[i].Addr == endpoints[i-1].Addr {
			owners := slices.Clone(endpoints[:i])
			for _, e := range endpoints[i:] {
				if e.Addr != owners[len(owners)-1].Addr {
					owners = append(owners, e)
				}
			}
			return owners
		}
	}
	return endpoints
}

func diffGuards(was, current *registry.Service) []pendingEvent {
	var a, b *registry.Guard
	if was != nil {
		a = was.Guard
	}
	if current != nil {
		b = current.Guard
	}
	change := changeOf(a, b, func() bool { return *a == *b })
	if change == "" {
		return nil
	}
	g := Guard{Change: change, Service: newerOf(was, current).Name}
	if b != nil {
		g.Held, g.Until = b.Held, b.Until
	}
	return []pendingEvent{{KindGuard, g}}
}

// diffOverrides lists what changed between two lists of active overrides. newest is Options.NewestOverride.
func diffOverrides(was, current []override.Override, at time.Time, newest func(override.Key) override.Override) []pendingEvent {
	var pending []pendingEvent
	slicediff.Sorted(was, current, func(a, b *override.Override) int { return a.Compare(b.Key) },
		func(a, b *override.Override) {
			change := changeOf(a, b, func() bool { return a.IsSameVersion(*b) })
			if change == Removed && !a.IsActive(at) {
				change = Expired
			}
			if change == "" {
				return
			}
			event := overrideEvent(change, newerOf(a, b))
			switch change {
			case Expired:
				event.Actor = override.SystemActor
			case Removed:
				tombstone := newest(a.Key)
				event.Actor, event.Reason = tombstone.Actor, tombstone.Reason
			}
			pending = append(pending, pendingEvent{KindOverride, event})
		})
	return pending
}

// diffClients lists which xDS clients connected, left or rejected a response. Both lists
// are sorted by compareClients.
func diffClients(was, current []ledger.Client) []pendingEvent {
	var pending []pendingEvent
	slicediff.Sorted(was, current, compareClients, func(a, b *ledger.Client) {
		// A connected client only counts as changed if it has sent a new rejection (NACK).
		change := changeOf(a, b, func() bool {
			if b.NACK == nil {
				return true
			}
			return a.NACK != nil && *a.NACK == *b.NACK
		})
		if change == "" {
			return
		}
		c := newerOf(a, b)
		event := Client{
			Change:    change,
			Node:      c.Node,
			Transport: c.Transport,
			Peer:      c.Peer,
		}
		if b != nil && b.NACK != nil {
			event.Refused = b.NACK.Detail
		}
		pending = append(pending, pendingEvent{KindClient, event})
	})
	return pending
}

// compareClients orders clients by properties that do not change. A stream keeps its port. A polling client may change
// its port, but always has a node ID.
func compareClients(a, b *ledger.Client) int {
	return cmp.Or(a.Connected.Compare(b.Connected), strings.Compare(a.Transport, b.Transport),
		strings.Compare(stableIdentity(a), stableIdentity(b)))
}

func stableIdentity(c *ledger.Client) string {
	if c.Transport == ledger.TransportREST || c.Transport == ledger.TransportRESTv2 {
		return c.Node
	}
	return c.Peer
}

// changeOf returns the kind of change from a to b, or "" if there is none.
func changeOf[T any](a, b *T, same func() bool) Change {
	switch {
	case a == nil && b == nil:
		return ""
	case a == nil:
		return Added
	case b == nil:
		return Removed
	case same():
		return ""
	default:
		return Changed
	}
}

// newerOf returns b, or a if b is nil.
func newerOf[T any](a, b *T) *T {
	if b == nil {
		return a
	}
	return b
}

func addedOrRemoved(on bool) Change {
	if on {
		return Added
	}
	return Removed
}

func endpointsOf(s *registry.Service) []*registry.Endpoint {
	if s == nil {
		return nil
	}
	return s.Endpoints
}
