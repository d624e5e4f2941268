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
const maxPast = 10_000

// Change describes the new state of the endpoint at an address after a push. If neither In nor Out is set, the endpoint
// is leaving: it is still in the assignment, but marked unhealthy.
type Change struct {
	Addr netip.AddrPort
	// ID identifies the process at Addr. It is uuid.Nil if there is none, or if the endpoint was added manually.
	ID  uuid.UUID
	In  bool // In is true if the endpoint is in the assignment and not leaving.
	Out bool // Out is true if the endpoint is not in the assignment at all.
}

// Publication lists what a push changed in one service.
type Publication struct {
	Service string
	Changes []Change
	Gone    bool // Gone is true if the service no longer exists.
}

// pushedChange is a change together with the sequence number of its push.
type published struct {
	Change
	seq uint64
}

// pushHistory holds the latest pushed change for each address of one service. It covers the addresses in the assignment
// and those that were removed recently.
type pushes struct {
	at   map[netip.AddrPort]published
	past int    // Number of addresses in byAddr that are out of the assignment.
	last uint64 // The latest push that changed any address.

	shared bool // True if a ServiceAcks refers to byAddr, which must then be copied before the next write.
}

func newPushes() *pushes { return &pushes{at: make(map[netip.AddrPort]published)} }

// apply records the changes of a push, and returns the endpoints that it took out of service.
func (s *pushes) note(seq uint64, changes []Change) (removed []Removed) {
	if len(changes) > 0 && s.shared {
		s.at, s.shared = maps.Clone(s.at), false
	}
	for _, c := range changes {
		if was := s.at[c.Addr]; was.In && !c.In {
			removed = append(removed, Removed{c.Addr, was.ID})
		}
		if s.at[c.Addr].Out {
			s.past--
		}
		if c.Out {
			s.past++
		}
		s.at[c.Addr], s.last = published{c, seq}, seq
	}
	if s.past > maxPast { // Forget the removed addresses. The oldest were acknowledged long ago.
		maps.DeleteFunc(s.at, func(_ netip.AddrPort, p published) bool { return p.Out })
		s.past = 0
	}
	return removed
}

// affectedEndpoints returns the changed endpoints that are in service either before or after the changes.
func (s *pushes) served(changes []Change) (list []Removed) {
	for _, c := range changes {
		if was := s.at[c.Addr]; c.In {
			list = append(list, Removed{c.Addr, c.ID})
		} else if was.In {
			list = append(list, Removed{c.Addr, was.ID})
		}
	}
	return list
}

// RecordPush records a push. The list must contain exactly the addresses that changed.
func (l *Ledger) Published(seq uint64, list []Publication) {
	l.pushing.Lock()
	defer l.pushing.Unlock()
	l.last = seq
	for _, p := range list {
		s := l.services[p.Service]
		if s == nil {
			s = newPushes()
			l.services[p.Service] = s
		}
		if l.changes != nil {
			l.changes.begin(p.Service, seq, s.served(p.Changes))
		}
		l.removals.begin(p.Service, seq, s.note(seq, p.Changes))
		if p.Gone {
			l.removed[p.Service] = s
		} else {
			delete(l.removed, p.Service)
		}
	}
	l.tidy()
	l.Signal()
}

// pruneRemovedServices forgets deleted services once all streams have acknowledged the deletion. The caller must hold
// pushMu.
func (l *Ledger) tidy() {
	if len(l.removed) == 0 {
		return
	}
	acked := l.AckedByAll(slices.Collect(maps.Keys(l.removed)))
	for name, s := range l.removed {
		if acked[name] >= s.last {
			delete(l.removed, name)
			delete(l.services, name)
		}
	}
}

// AckStatus reports how many clients have acknowledged the latest change to an endpoint or a route. In, Out and ID
// apply only to endpoints.
type Standing struct {
	In  bool      // In is true if the endpoint is in the assignment and not leaving.
	Out bool      // Out is true if the endpoint is not in the assignment at all.
	ID  uuid.UUID // ID identifies the member if In is true.
	// Have counts the clients that have acknowledged this state, including the weight and tags, or whose part excludes
	// the endpoint.
	Have   int
	Of     int      // Of counts the clients that subscribe to the service, or to routes.
	Behind []string // Behind lists the node IDs of up to ten of the other clients, sorted.

	Programs Programs // Programs describes the proxyless gRPC clients of the service.
}

// ProxylessClients describes proxyless gRPC applications. They are reported separately because they may stay connected
// to an EDS server that has died.
type Programs struct {
	Count int
	Names []string // Names lists the node IDs and addresses of up to ten clients, sorted.
}

// Acked reports whether every client has acknowledged the change.
func (s Standing) Acked() bool { return s.Have == s.Of }

// maxBehind is the maximum number of nodes that an AckStatus lists.
const maxBehind = 10

// ServiceAcks is a snapshot of the AckStatus of every endpoint of one service.
type Standings struct {
	at       map[netip.AddrPort]published
	acked    []clientSeq // Sorted by seq.
	lacking  []lack
	programs Programs
	parted   bool // True if any client has only a part of the service.
	beside   func(netip.AddrPort) (have int, behind []string)
}

// clientProgress records the push up to which one client has acknowledged a service.
type clientSeq struct {
	seq     uint64
	node    string
	program *Account // Nil for an Envoy.
	parts   *parts
}

// progressAt returns the clientProgress of c for an acknowledged push. The caller must hold Ledger.mu.
func (c *Account) at(seq uint64, p *parts) clientSeq {
	at := clientSeq{seq: seq, node: c.node, parts: p}
	if c.Program.Load() {
		at.program = c
	}
	return at
}

func programsOf(clients []clientSeq) (p Programs) {
	for _, c := range clients {
		if c.program == nil {
			continue
		}
		if p.Count++; p.Count <= maxBehind {
			p.Names = append(p.Names, c.node+" at "+c.program.from.String())
		}
	}
	slices.Sort(p.Names)
	return p
}

// unroutedClient is a client that cannot send requests to a service yet, because it lacks the cluster or the routes.
type lack struct {
	clientSeq
	asked bool // True if the client subscribes to the service's endpoints.
}

// ServiceAcks returns what the clients of a service have acknowledged. Any goroutine may call it.
func (l *Ledger) Standings(service string) Standings { return l.StandingsBut(service, nil) }

// ServiceAcksWithUnrouted is like ServiceAcks, but counts the unrouted clients as behind. They lack the service's
// cluster or routes, so they cannot use its endpoints even if they have acknowledged them.
func (l *Ledger) StandingsBut(service string, lacking []*Account) Standings {
	l.pushing.Lock()
	var at map[netip.AddrPort]published
	if s := l.services[service]; s != nil {
		at, s.shared = s.at, true
	}
	l.pushing.Unlock()
	acked := l.ackedBy(service)
	slices.SortFunc(acked, func(a, b clientSeq) int { return int(min(max(int64(a.seq)-int64(b.seq), -1), 1)) })
	return Standings{
		at:       at,
		acked:    acked,
		lacking:  l.standing(service, lacking),
		programs: programsOf(acked),
		parted:   slices.ContainsFunc(acked, func(c clientSeq) bool { return c.parts != nil }),
	}
}

// WithOtherReaders returns a copy of s that also counts readers other than xDS clients for endpoints that are out of
// service. otherReaders returns how many of them know of the removal, and the names of those that do not. It may be
// nil.
func (s Standings) Beside(heard func(netip.AddrPort) (have int, behind []string)) Standings {
	s.beside = heard
	return s
}

// Clients returns the number of clients that subscribe to the service.
func (s Standings) Clients() int { return len(s.acked) }

// At returns the AckStatus of the endpoint at addr. An address that was never pushed is out of the assignment, and
// needs no further acknowledgement.
func (s Standings) At(addr netip.AddrPort) Standing {
	p, ok := s.at[addr]
	if !ok {
		p.Out = true
	}
	// A client that has acknowledged nothing may have connected with any content, so it counts as behind.
	seq := max(p.seq, 1)
	behind := sort.Search(len(s.acked), func(i int) bool { return s.acked[i].seq >= seq })
	st := Standing{In: p.In, Out: p.Out, ID: p.ID, Of: len(s.acked), Have: len(s.acked) - behind, Programs: s.programs}
	if !s.parted {
		behind = min(behind, maxBehind)
	}
	for _, c := range s.acked[:behind] {
		if c.parts.spare(addr, seq) {
			st.Have++
		} else if len(st.Behind) < maxBehind {
			st.Behind = append(st.Behind, c.node)
		}
	}
	if p.In {
		s.addLacking(&st, addr, seq)
	} else if s.beside != nil {
		have, others := s.beside(addr)
		st.Have, st.Of, st.Behind = st.Have+have, st.Of+have+len(others), append(st.Behind, others[:min(len(others), maxBehind-len(st.Behind))]...)
	}
	slices.Sort(st.Behind)
	return st
}

// Each iterates over the AckStatus of every pushed endpoint that has not been forgotten.
func (s Standings) Each() iter.Seq2[netip.AddrPort, Standing] {
	return func(yield func(netip.AddrPort, Standing) bool) {
		for addr := range s.at {
			if !yield(addr, s.At(addr)) {
				return
			}
		}
	}
}

// WithBehind returns a copy of s with the given nodes added to Behind.
func (s Standing) Without(nodes []string) Standing {
	s.Behind = slices.Concat(s.Behind, nodes[:min(len(nodes), maxBehind-len(s.Behind))])
	slices.Sort(s.Behind)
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
func (l *Ledger) standing(service string, clients []*Account) []lack {
	if len(clients) == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]lack, 0, len(clients))
	for _, c := range clients {
		if _, open := l.streams[c]; open {
			seq, parts, asked := c.Acks.progress(service)
			list = append(list, lack{c.at(seq, parts), asked})
		}
	}
	return list
}

// addUnrouted counts the clients that cannot route to the service as behind.
func (s Standings) addLacking(st *Standing, addr netip.AddrPort, seq uint64) {
	for _, c := range s.lacking {
		switch {
		case !c.asked:
			st.Of++
		case c.seq >= seq || c.parts.spare(addr, seq):
			st.Have--
		default: // The client is already counted as behind.
			continue
		}
		if len(st.Behind) < maxBehind {
			st.Behind = append(st.Behind, c.node)
		}
	}
}

// Acked returns a channel that is signalled when a client acknowledges an update, is sent one, connects or disconnects.
// Signals are coalesced.
func (l *Ledger) Acked() <-chan struct{} { return l.moved }

// Signal announces on the Acked channel that the result of ServiceAcks may have changed.
func (l *Ledger) Signal() { l.moved.Set() }
