package history

import (
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// diffSnapshots lists the state changes between two Snapshots: those of endpoints, of whole services, and of guards. A
// guard keeps a service's endpoints in service when too many stop responding at once. Endpoint changes come before the
// service and guard changes that they cause.
func diffSnapshots(was, current *registry.Snapshot) []client.StateChange {
	var list []client.StateChange
	registry.ForEachChange(was.Services, current.Services, func(a, b *registry.Service) {
		switch {
		case a == nil:
			a = &registry.Service{Name: b.Name}
		case b == nil:
			b = &registry.Service{Name: a.Name}
		}
		endpoints := endpointChanges(current, a, b)
		list = append(list, endpoints...)
		list = append(list, serviceChange(a, b, endpoints)...)
		list = append(list, guardChange(a, b)...)
		list = append(list, rampChange(a, b)...)
	})
	if was.Knowledge.IsIsolated() != current.Knowledge.IsIsolated() {
		list = append(list, isolationChange(current.Knowledge.IsIsolated()))
	}
	return list
}

func endpointChanges(snap *registry.Snapshot, was, current *registry.Service) []client.StateChange {
	var list []client.StateChange
	byAddr := func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) }
	slicediff.SortedPointers(was.Endpoints, current.Endpoints, byAddr, func(a, b *registry.Endpoint) {
		// Record a process that is new at this address, or whose state has changed.
		if b != nil {
			before := findSameProcess(was, b)
			if before == nil || before.State != b.State || before.Served != b.Served || before.Rest.Cause != b.Rest.Cause {
				list = append(list, endpointEntry(current, b))
			}
		}
		// Record a process that was in service and is no longer listed.
		if a != nil && a.Served && findSameProcess(current, a) == nil {
			list = append(list, departureEntry(snap, current, a))
		}
	})
	return append(list, lateStops(snap, was, current)...)
}

func endpointEntry(s *registry.Service, e *registry.Endpoint) client.StateChange {
	return client.StateChange{
		Service:   s.Name,
		Host:      e.Addr,
		ID:        e.IDText(),
		Kind:      KindEndpoint,
		State:     e.State,
		Served:    e.Served,
		Cause:     s.Cause(e),
		CauseCode: s.CauseCode(e),
		Failing:   e.Rest.Describe(),
		Version:   e.Tags["version"],
		Machine:   e.Tags[agentproto.TagMachine],
	}
}

// departureEntry returns the entry for a process that s no longer lists.
func departureEntry(snap *registry.Snapshot, s *registry.Service, gone *registry.Endpoint) client.StateChange {
	entry := endpointEntry(s, gone)
	entry.Served, entry.Failing = false, ""
	entry.State, entry.Cause = snap.CurrentState(s.Name, gone)
	entry.CauseCode = client.CauseState
	if departed := s.FindCurrent(gone); departed != nil {
		entry.CauseCode = s.CauseCode(departed)
	}
	return entry
}

// lateStops returns an entry for each process that was recorded as dead but had in fact shut down normally. An agent
// may learn only after an exit that the container was stopped on purpose.
func lateStops(snap *registry.Snapshot, was, current *registry.Service) (list []client.StateChange) {
	byAddr := func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) }
	slicediff.SortedPointers(was.Departed, current.Departed, byAddr, func(_, b *registry.Endpoint) {
		if b == nil || b.State != registry.StateLeft {
			return
		}
		if before := was.FindCurrent(b); before != nil && before.State == registry.StateDead {
			list = append(list, departureEntry(snap, current, b))
		}
	})
	return list
}

// findSameProcess returns the endpoint of s that has the same address and process as e, or nil.
func findSameProcess(s *registry.Service, e *registry.Endpoint) *registry.Endpoint {
	for _, other := range s.EndpointsAt(e.Addr) {
		if other.ID == e.ID {
			return other
		}
	}
	return nil
}

// serviceChange returns an entry if the service has gained its first served endpoint or lost its last one.
func serviceChange(was, current *registry.Service, endpointEntries []client.StateChange) []client.StateChange {
	wasUp, nowUp := isUp(was), isUp(current)
	if wasUp == nowUp {
		return nil
	}
	e := client.StateChange{
		Service: current.Name,
		Kind:    KindService,
		State:   Down,
		Served:  nowUp,
	}
	if nowUp {
		e.State = Up
	}
	// The cause is the last endpoint that changed in the same direction as the service.
	for _, change := range endpointEntries {
		if change.Served == nowUp && (nowUp || wasServing(was, change)) {
			e.Cause = fmt.Sprintf("%s: %s", change.Host, change.Cause)
		}
	}
	return []client.StateChange{e}
}

// wasServing reports whether the service was sending traffic to the endpoint that the given entry is about. The check
// is needed because an endpoint that was already dead can also get an entry: it is listed again when no other endpoint
// is left.
func wasServing(s *registry.Service, change client.StateChange) bool {
	return slices.ContainsFunc(s.EndpointsAt(change.Host), func(h *registry.Endpoint) bool {
		return h.Served && h.IDText() == change.ID
	})
}

func isUp(s *registry.Service) bool {
	for range s.EachServed() {
		return true
	}
	return false
}

func guardChange(was, current *registry.Service) []client.StateChange {
	switch {
	case was.Guard == nil && current.Guard != nil:
		return []client.StateChange{{
			Service: current.Name,
			Kind:    KindGuard,
			State:   Active,
			Served:  true,
			Cause:   activeCause(current),
		}}
	case was.Guard != nil && current.Guard == nil:
		return []client.StateChange{{
			Service: current.Name,
			Kind:    KindGuard,
			State:   Released,
			Served:  isUp(current),
			Cause:   releasedCause(current),
		}}
	default:
		return nil
	}
}

// rampChange returns an entry if the service's ramp has moved to another step, or was rolled back.
func rampChange(was, current *registry.Service) []client.StateChange {
	if was.Split == nil || current.Split == nil {
		return nil
	}
	before, after := was.Split.Override, current.Split.Override
	if before.Stamp != after.Stamp || before.Step == after.Step {
		return nil
	}
	entry := client.StateChange{
		Service: current.Name,
		Kind:    KindRamp,
		State:   NextStep,
		Served:  isUp(current),
		Cause:   after.CurrentSplit().String(),
	}
	if after.Step == split.RolledBack {
		entry.State = RolledBack
	}
	return []client.StateChange{entry}
}

// activeCause explains why the guard became active. It gives no count, because the guard activates at the first
// timeout, before the others have followed.
func activeCause(s *registry.Service) string {
	if s.Guard.HoldsSilent() {
		return "too many of its endpoints stopped answering at once"
	}
	return "connections to its endpoints fail, but their processes answer"
}

// releasedCause explains why the guard is no longer active. A silent endpoint that is out of service, although no
// operator has overridden it, shows that the guard has stopped keeping it.
func releasedCause(s *registry.Service) string {
	for _, h := range s.Endpoints {
		if h.State == registry.StateSilent && !h.Served && h.Override == nil {
			return "most endpoints answer again, its time was up, or an operator released it: " +
				"those that are silent are removed"
		}
	}
	return "its endpoints answer again, or are known to be dead"
}

// isolationChange returns the entry for this server losing or regaining contact with all endpoints. An isolated server
// keeps every endpoint in service, so this is recorded as a guard without a service.
func isolationChange(isolated bool) client.StateChange {
	if isolated {
		return client.StateChange{
			Kind:   KindGuard,
			State:  Active,
			Served: true,
			Cause:  "no endpoint answers this server: it may be partitioned",
		}
	}
	return client.StateChange{
		Kind:   KindGuard,
		State:  Released,
		Served: true,
		Cause:  "endpoints answer again",
	}
}
