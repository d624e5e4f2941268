package ledger

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"sort"

	"github.com/google/uuid"
)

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
	// IsPollerBehind is true if a client that polls over REST is among those found to be behind.
	IsPollerBehind bool
	// Withheld is the Client.RoutesWithheld of a client that lacks a route or a setting. In the status of a route or a
	// cluster, Behind omits such clients, because they are not at fault.
	Withheld string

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
	byAddr      map[netip.AddrPort]pushedChange
	subscribers []clientProgress // Sorted by seq, so those that lack a push come first.
	unrouted    []unroutedClient
	proxyless   ProxylessClients
	hasParts    bool // True if any client has only a part of the service.
	// Counts readers other than xDS clients. See WithOtherReaders.
	otherReaders func(netip.AddrPort) (have int, behind []string)
}

// clientProgress records the push up to which one client has acknowledged a service.
type clientProgress struct {
	seq        uint64
	node, host string
	account    *Account
	proxyless  bool
	isPoller   bool
	parts      *partState // The subset of the service that the client receives because of an aperture, or nil.
}

// hasChange reports whether the client has what push seq changed at addr, or does not need it.
func (c clientProgress) hasChange(addr netip.AddrPort, seq uint64) bool {
	return c.seq >= seq || c.parts.isUnaffected(addr, seq)
}

// progressAt returns the clientProgress of c for an acknowledged push. The caller must hold Ledger.mu.
func (c *Account) progressAt(seq uint64, p *partState) clientProgress {
	return clientProgress{
		seq: seq, node: c.node, host: c.host, account: c, proxyless: c.Proxyless.Load(), isPoller: c.isPoller(), parts: p,
	}
}

func proxylessClientsOf(clients []clientProgress) (p ProxylessClients) {
	for _, c := range clients {
		if !c.proxyless {
			continue
		}
		p.Count++
		if p.Count <= maxBehind {
			p.Names = append(p.Names, c.node+" at "+c.account.machine.String())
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
	subscribers := l.subscriberProgress(service)
	slices.SortFunc(subscribers, func(a, b clientProgress) int { return cmp.Compare(a.seq, b.seq) })
	return ServiceAcks{
		byAddr:      byAddr,
		subscribers: subscribers,
		unrouted:    l.unroutedProgress(unrouted, subscribers),
		proxyless:   proxylessClientsOf(subscribers),
		hasParts:    slices.ContainsFunc(subscribers, func(c clientProgress) bool { return c.parts != nil }),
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
func (s ServiceAcks) Clients() int { return len(s.subscribers) }

// Machines returns the machines (see fleet.Party) of the clients that subscribe to the service, sorted.
func (s ServiceAcks) Machines() []netip.Addr {
	machines := make([]netip.Addr, len(s.subscribers))
	for i, c := range s.subscribers {
		machines[i] = c.account.machine
	}
	slices.SortFunc(machines, netip.Addr.Compare)
	return slices.Compact(machines)
}

// StatusAt returns the AckStatus of the endpoint at addr. An address that was never pushed is out of the assignment,
// and needs no further acknowledgement.
//
// A client has the change if it has acknowledged the push or a later one, or if its part of the service does not contain
// the endpoint. Each reader is counted at most once in Total, and at most once as behind:
//
//	The reader                                        The endpoint is   Counted   Behind
//	subscribes, and lacks the change                  in any state      yes       yes
//	subscribes and has the change, but is unrouted    in service        yes       yes
//	subscribes, and has the change                    in any state      yes       no
//	does not subscribe, and is unrouted               in service        yes       yes
//	is no xDS client (see WithOtherReaders)           out of service    yes       if it lacks the change
//	is any other                                                        no        no
func (s ServiceAcks) StatusAt(addr netip.AddrPort) AckStatus {
	change, wasPushed := s.byAddr[addr]
	// A client that has acknowledged nothing may have connected with any content, so it counts as behind.
	seq := max(change.seq, 1)
	var t tally
	s.countSubscribers(&t, addr, seq)
	if change.InService {
		s.countUnrouted(&t, addr, seq)
	} else {
		s.countOtherReaders(&t, addr)
	}
	slices.Sort(t.nodes)
	slices.Sort(t.labels)
	return AckStatus{
		InService:    change.InService,
		Removed:      change.Removed || !wasPushed,
		ID:           change.ID,
		NumAcked:     t.total - t.behind,
		Total:        t.total,
		Behind:       t.nodes,
		BehindLabels: t.labels,
		Proxyless:    s.proxyless,

		IsPollerBehind: t.isPollerBehind,
		Withheld:       t.withheld,
	}
}

// tally counts the readers of one change. Its counts only grow.
type tally struct {
	total, behind  int
	nodes, labels  []string // The first maxBehind readers that are behind.
	isPollerBehind bool
	withheld       string // See AckStatus.Withheld.
}

func (t *tally) addBehind(node, host string) {
	t.behind++
	if len(t.nodes) < maxBehind {
		t.nodes = append(t.nodes, node)
		t.labels = append(t.labels, Label(node, host))
	}
}

func (s ServiceAcks) countSubscribers(t *tally, addr netip.AddrPort, seq uint64) {
	t.total += len(s.subscribers)
	firstWithPush := sort.Search(len(s.subscribers), func(i int) bool { return s.subscribers[i].seq >= seq })
	lackingPush := s.subscribers[:firstWithPush]
	if !s.hasParts && len(lackingPush) > maxBehind {
		// The change affects all of them, so only those whose names are listed have to be visited.
		t.behind += len(lackingPush) - maxBehind
		lackingPush = lackingPush[:maxBehind]
	}
	for _, c := range lackingPush {
		if !c.hasChange(addr, seq) {
			t.addBehind(c.node, c.host)
			t.isPollerBehind = t.isPollerBehind || c.isPoller
		}
	}
}

// countUnrouted adds the unrouted clients that countSubscribers has not found to be behind.
func (s ServiceAcks) countUnrouted(t *tally, addr netip.AddrPort, seq uint64) {
	for _, c := range s.unrouted {
		t.withheld = cmp.Or(t.withheld, c.account.RoutesWithheld())
		switch {
		case !c.subscribed:
			t.total++
			t.addBehind(c.node, c.host)
		case c.hasChange(addr, seq):
			t.addBehind(c.node, c.host)
		}
	}
}

func (s ServiceAcks) countOtherReaders(t *tally, addr netip.AddrPort) {
	if s.otherReaders == nil {
		return
	}
	have, behind := s.otherReaders(addr)
	t.total += have + len(behind)
	for _, name := range behind {
		t.addBehind(name, "")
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

// WithBehind returns a copy of s with the given nodes added to Behind. It does not change the counts.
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
// It takes their progress from subscribers, because a client that subscribed or acknowledged before a second reading would be
// counted as behind twice or not at all.
func (l *Ledger) unroutedProgress(clients []*Account, subscribers []clientProgress) []unroutedClient {
	if len(clients) == 0 {
		return nil
	}
	byAccount := make(map[*Account]clientProgress, len(subscribers))
	for _, progress := range subscribers {
		byAccount[progress.account] = progress
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]unroutedClient, 0, len(clients))
	for _, c := range clients {
		if _, open := l.streams[c]; !open {
			continue
		}
		progress, subscribed := byAccount[c]
		if !subscribed {
			progress = c.progressAt(0, nil)
		}
		list = append(list, unroutedClient{progress, subscribed})
	}
	return list
}

// Progressed returns a channel that is signalled when a client acknowledges an update, is sent one, connects or
// disconnects. Signals are coalesced.
func (l *Ledger) Progressed() <-chan struct{} { return l.progressed }

// Signal announces on the Progressed channel that the result of ServiceAcks may have changed.
func (l *Ledger) Signal() { l.progressed.Set() }
