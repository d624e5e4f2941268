package ledger

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/google/uuid"
)

// This file records which push last changed each address. ackstatus.go compares that with what clients have
// acknowledged.

// maxRemovedAddresses limits how many removed addresses are remembered for each service.
const maxRemovedAddresses = 10_000

// Change describes the new state of the endpoint at an address after a push, which is one numbered update that this
// server publishes to its clients. If neither InService nor Removed is set, the endpoint is leaving: it is still in the
// assignment, but marked unhealthy.
type Change struct {
	Addr netip.AddrPort
	// ID identifies the process at Addr. It is uuid.Nil if there is none, or if the endpoint was added manually.
	ID        uuid.UUID
	InService bool // InService is true if the endpoint is in the assignment and not leaving.
	Removed   bool // Removed is true if the endpoint is not in the assignment at all.
}

// Publication lists what a push changed in one service.
type Publication struct {
	Service string
	Changes []Change
	Gone    bool // Gone is true if the service no longer exists.
}

// pushedChange is a Change together with the sequence number of its push. It omits the address, which is its key in
// pushHistory.byAddr and would double its size.
type pushedChange struct {
	ID        uuid.UUID
	InService bool
	Removed   bool
	seq       uint64
}

// pushHistory holds the latest pushed change for each address of one service. It covers the addresses in the assignment
// and those that were removed recently.
type pushHistory struct {
	byAddr       map[netip.AddrPort]pushedChange
	removedCount int    // Number of addresses in byAddr that are out of the assignment.
	lastPush     uint64 // The latest push that changed any address.

	shared bool // True if a ServiceAcks refers to byAddr, which must then be copied before the next write.
}

func newPushHistory() *pushHistory {
	return &pushHistory{byAddr: make(map[netip.AddrPort]pushedChange)}
}

// apply records the changes of a push, and returns the endpoints that it took out of service.
func (h *pushHistory) apply(seq uint64, changes []Change) (removed []AffectedEndpoint) {
	if len(changes) > 0 && h.shared {
		h.byAddr = maps.Clone(h.byAddr)
		h.shared = false
	}
	for _, c := range changes {
		if was := h.byAddr[c.Addr]; was.InService && !c.InService {
			removed = append(removed, AffectedEndpoint{c.Addr, was.ID})
		}
		if h.byAddr[c.Addr].Removed {
			h.removedCount--
		}
		if c.Removed {
			h.removedCount++
		}
		h.byAddr[c.Addr] = pushedChange{ID: c.ID, InService: c.InService, Removed: c.Removed, seq: seq}
		h.lastPush = seq
	}
	if h.removedCount > maxRemovedAddresses { // Forget the removed addresses. The oldest were acknowledged long ago.
		maps.DeleteFunc(h.byAddr, func(_ netip.AddrPort, p pushedChange) bool { return p.Removed })
		h.removedCount = 0
	}
	return removed
}

// affectedEndpoints returns the changed endpoints that are in service either before or after the changes.
func (h *pushHistory) affectedEndpoints(changes []Change) (list []AffectedEndpoint) {
	for _, c := range changes {
		if was := h.byAddr[c.Addr]; c.InService {
			list = append(list, AffectedEndpoint{c.Addr, c.ID})
		} else if was.InService {
			list = append(list, AffectedEndpoint{c.Addr, was.ID})
		}
	}
	return list
}

// RecordPush records a push. The list must contain exactly the addresses that changed.
func (l *Ledger) RecordPush(seq uint64, list []Publication) {
	l.pushMu.Lock()
	defer l.pushMu.Unlock()
	l.lastPush = seq
	for _, p := range list {
		history := l.services[p.Service]
		if history == nil {
			history = newPushHistory()
			l.services[p.Service] = history
		}
		if l.changes != nil {
			l.changes.begin(p.Service, seq, history.affectedEndpoints(p.Changes))
		}
		l.removals.begin(p.Service, seq, history.apply(seq, p.Changes))
		if p.Gone {
			l.deleted[p.Service] = history
		} else {
			delete(l.deleted, p.Service)
		}
	}
	l.pruneDeletedServices()
	l.Signal()
}

// pruneDeletedServices forgets deleted services once all streams have acknowledged the deletion. The caller must hold
// pushMu.
func (l *Ledger) pruneDeletedServices() {
	if len(l.deleted) == 0 {
		return
	}
	acked := l.AckedByAll(slices.Collect(maps.Keys(l.deleted)))
	for name, history := range l.deleted {
		if acked[name] >= history.lastPush {
			delete(l.deleted, name)
			delete(l.services, name)
		}
	}
}
