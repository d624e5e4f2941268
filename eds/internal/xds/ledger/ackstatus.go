package ledger

import (
	"iter"
	"maps"
	"net/netip"
	"slices"
	"sort"

	"github.com/google/uuid"
)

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

// pushedChange is a change together with the sequence number of its push.
type pushedChange struct {
	Change
	seq uint64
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
func (h *pushHistory) apply(seq uint64, changes []Change) (removed []Removed) {
	if len(changes) > 0 && h.shared {
		h.byAddr = maps.Clone(h.byAddr)
		h.shared = false
	}
	for _, c := range changes {
		if was := h.byAddr[c.Addr]; was.InService && !c.InService {
			removed = append(removed, Removed{c.Addr, was.ID})
		}
		if h.byAddr[c.Addr].Removed {
			h.removedCount--
		}
		if c.Removed {
			h.removedCount++
		}
		h.byAddr[c.Addr] = pushedChange{c, seq}
		h.lastPush = seq
	}
	if h.removedCount > maxRemovedAddresses { // Forget the removed addresses. The oldest were acknowledged long ago.
		maps.DeleteFunc(h.byAddr, func(_ netip.AddrPort, p pushedChange) bool { return p.Removed })
		h.removedCount = 0
	}
	return removed
}

// affectedEndpoints returns the changed endpoints that are in service either before or after the changes.
func (h *pushHistory) affectedEndpoints(changes []Change) (list []Removed) {
	for _, c := range changes {
		if was := h.byAddr[c.Addr]; c.InService {
			list = append(list, Removed{c.Addr, c.ID})
		} else if was.InService {
			list = append(list, Removed{c.Addr, was.ID})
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
			l.removed[p.Service] = history
		} else {
			delete(l.removed, p.Service)
		}
	}
	l.pruneRemovedServices()
	l.Signal()
}

// pruneRemovedServices forgets deleted services once all streams have acknowledged the deletion. The caller must hold
// pushMu.
func (l *Ledger) pruneRemovedServices() {
	if len(l.removed) == 0 {
		return
	}
	acked := l.AckedByAll(slices.Collect(maps.Keys(l.removed)))
	for name, history := range l.removed {
		if acked[name] >= history.lastPush {
			delete(l.removed, name)
			delete(l.services, name)
		}
	}
}

// AckStatus reports how many clients have acknowledged the latest change to an endpoint or a route. InService, Removed
// and ID apply only to endpoints.
type AckStatus struct {
	InService bool      // InService is true if the endpoint is in the assignment and not leaving.
	Removed   bool      // Removed is true if the endpoint is not in the assignment at all.
	ID        uuid.UUID // ID identifies the member if InService is true.
	// NumAcked counts the clients that have acknowledged this state, including the weight and tags. It also counts the
	// clients that receive only a subset (a part) of the service that does not contain the endpoint.
	NumAcked int
	Total    int      // Total counts the clients that subscribe to the service, or to routes.
	Behind   []string // Behind lists the node IDs of up to ten clients that have not acknowledged the change, sorted.
	// BehindLabels is like Behind, but has a Label for each client.
	BehindLabels []string

	Proxyless ProxylessClients // Proxyless describes the proxyless gRPC clients of the service.
}

// ProxylessClients describes proxyless gRPC applications. They are reported separately because they may stay connected
// to an EDS server that has died.
type ProxylessClients struct {
	Count int
	Names []string // Names lists the node IDs and addresses of up to ten clients, sorted.
}

// Acked reports whether every client has acknowledged the change.
func (s AckStatus) Acked() bool { return s.NumAcked == s.Total }

// maxBehind is the maximum number of nodes that an AckStatus lists.
const maxBehind = 10

// ServiceAcks is a snapshot of the AckStatus of every endpoint of one service. It pairs the push that last changed each
// address with the push that each client has acknowledged. For example, if push 7 removed an endpoint and three clients
// have acknowledged pushes 6, 7 and 9, then two of the three have acknowledged the removal.
type ServiceAcks struct {
	byAddr    map[netip.AddrPort]pushedChange
	acked     []clientProgress // Sorted by seq.
	unrouted  []unroutedClient
	proxyless ProxylessClients
	hasParts  bool // True if any client has only a part of the service.
	// Counts readers other than xDS clients. See WithOtherReaders.
	otherReaders func(netip.AddrPort) (have int, behind []string)
}

// clientProgress records the push up to which one client has acknowledged a service.
type clientProgress struct {
	seq        uint64
	node, host string
	proxyless  *Account // Nil for an Envoy.
	parts      *partState
}

// progressAt returns the clientProgress of c for an acknowledged push. The caller must hold Ledger.mu.
func (c *Account) progressAt(seq uint64, p *partState) clientProgress {
	progress := clientProgress{seq: seq, node: c.node, host: c.host, parts: p}
	if c.Proxyless.Load() {
		progress.proxyless = c
	}
	return progress
}

func proxylessClientsOf(clients []clientProgress) (p ProxylessClients) {
	for _, c := range clients {
		if c.proxyless == nil {
			continue
		}
		if p.Count++; p.Count <= maxBehind {
			p.Names = append(p.Names, c.node+" at "+c.proxyless.machine.String())
		}
	}
	slices.Sort(p.Names)
	return p
}

// unroutedClient is a client that cannot send requests to a service yet, because it lacks the cluster or the routes.
type unroutedClient struct {
	clientProgress
	subscribed bool // True if the client subscribes to the service's endpoints.
}

// ServiceAcks returns what the clients of a service have acknowledged. Any goroutine may call it.
func (l *Ledger) ServiceAcks(service string) ServiceAcks {
	return l.ServiceAcksWithUnrouted(service, nil)
}

// ServiceAcksWithUnrouted is like ServiceAcks, but counts the unrouted clients as behind. They lack the service's
// cluster or routes, so they cannot use its endpoints even if they have acknowledged them.
func (l *Ledger) ServiceAcksWithUnrouted(service string, unrouted []*Account) ServiceAcks {
	l.pushMu.Lock()
	var byAddr map[netip.AddrPort]pushedChange
	if history := l.services[service]; history != nil {
		byAddr = history.byAddr
		history.shared = true
	}
	l.pushMu.Unlock()
	acked := l.subscriberProgress(service)
	slices.SortFunc(acked, func(a, b clientProgress) int { return int(min(max(int64(a.seq)-int64(b.seq), -1), 1)) })
	return ServiceAcks{
		byAddr:    byAddr,
		acked:     acked,
		unrouted:  l.unroutedProgress(service, unrouted),
		proxyless: proxylessClientsOf(acked),
		hasParts:  slices.ContainsFunc(acked, func(c clientProgress) bool { return c.parts != nil }),
	}
}

// WithOtherReaders returns a copy of s that also counts readers other than xDS clients for endpoints that are out of
// service. otherReaders returns how many of them know of the removal, and the names of those that do not. It may be
// nil.
func (s ServiceAcks) WithOtherReaders(otherReaders func(netip.AddrPort) (have int, behind []string)) ServiceAcks {
	s.otherReaders = otherReaders
	return s
}

// Clients returns the number of clients that subscribe to the service.
func (s ServiceAcks) Clients() int { return len(s.acked) }

// StatusAt returns the AckStatus of the endpoint at addr. An address that was never pushed is out of the assignment,
// and needs no further acknowledgement.
func (s ServiceAcks) StatusAt(addr netip.AddrPort) AckStatus {
	p, ok := s.byAddr[addr]
	if !ok {
		p.Removed = true
	}
	// A client that has acknowledged nothing may have connected with any content, so it counts as behind.
	seq := max(p.seq, 1)
	behind := sort.Search(len(s.acked), func(i int) bool { return s.acked[i].seq >= seq })
	status := AckStatus{
		InService: p.InService,
		Removed:   p.Removed,
		ID:        p.ID,
		Total:     len(s.acked),
		NumAcked:  len(s.acked) - behind,
		Proxyless: s.proxyless,
	}
	// The clients before the index behind have not acknowledged the push. If some clients have only a subset of the
	// service, each must be checked, because the change may not affect it. Otherwise only a few names are needed.
	if !s.hasParts {
		behind = min(behind, maxBehind)
	}
	for _, c := range s.acked[:behind] {
		if c.parts.isUnaffected(addr, seq) {
			status.NumAcked++
		} else {
			status.addBehind(c.node, c.host)
		}
	}
	if p.InService {
		s.addUnrouted(&status, addr, seq)
	} else if s.otherReaders != nil {
		othersAcked, othersBehind := s.otherReaders(addr)
		status.NumAcked += othersAcked
		status.Total += othersAcked + len(othersBehind)
		for _, name := range othersBehind {
			status.addBehind(name, "")
		}
	}
	slices.Sort(status.Behind)
	slices.Sort(status.BehindLabels)
	return status
}

func (s *AckStatus) addBehind(node, host string) {
	if len(s.Behind) < maxBehind {
		s.Behind, s.BehindLabels = append(s.Behind, node), append(s.BehindLabels, Label(node, host))
	}
}

// Each iterates over the AckStatus of every pushed endpoint that has not been forgotten.
func (s ServiceAcks) Each() iter.Seq2[netip.AddrPort, AckStatus] {
	return func(yield func(netip.AddrPort, AckStatus) bool) {
		for addr := range s.byAddr {
			if !yield(addr, s.StatusAt(addr)) {
				return
			}
		}
	}
}

// WithBehind returns a copy of s with the given nodes added to Behind.
func (s AckStatus) WithBehind(nodes []string) AckStatus {
	s.Behind = slices.Concat(s.Behind, nodes[:min(len(nodes), maxBehind-len(s.Behind))])
	slices.Sort(s.Behind)
	return s
}

// WithBehindLabels returns a copy of s with the given labels added to BehindLabels.
func (s AckStatus) WithBehindLabels(labels []string) AckStatus {
	s.BehindLabels = slices.Concat(s.BehindLabels, labels[:min(len(labels), maxBehind-len(s.BehindLabels))])
	slices.Sort(s.BehindLabels)
	return s
}

// Nodes returns the sorted node IDs of the first ten clients, in the form that AckStatus.Behind uses.
func (l *Ledger) Nodes(clients []*Account) (nodes []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range clients[:min(len(clients), maxBehind)] {
		nodes = append(nodes, c.node)
	}
	slices.Sort(nodes)
	return nodes
}

// unroutedProgress returns what the given clients have acknowledged for a service. It skips closed streams.
func (l *Ledger) unroutedProgress(service string, clients []*Account) []unroutedClient {
	if len(clients) == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]unroutedClient, 0, len(clients))
	for _, c := range clients {
		if _, open := l.streams[c]; open {
			seq, parts, subscribed := c.Acks.progress(service)
			list = append(list, unroutedClient{c.progressAt(seq, parts), subscribed})
		}
	}
	return list
}

// addUnrouted counts the clients that cannot route to the service as behind.
func (s ServiceAcks) addUnrouted(status *AckStatus, addr netip.AddrPort, seq uint64) {
	for _, c := range s.unrouted {
		switch {
		case !c.subscribed:
			// The client has not been counted at all.
			status.Total++
		case c.seq >= seq || c.parts.isUnaffected(addr, seq):
			// The client has been counted as having acknowledged.
			status.NumAcked--
		default: // The client is already counted as behind.
			continue
		}
		status.addBehind(c.node, c.host)
	}
}

// Acked returns a channel that is signalled when a client acknowledges an update, is sent one, connects or disconnects.
// Signals are coalesced.
func (l *Ledger) Acked() <-chan struct{} { return l.progressed }

// Signal announces on the Acked channel that the result of ServiceAcks may have changed.
func (l *Ledger) Signal() { l.progressed.Set() }
