package ledger

import (
	"net/netip"
	"slices"
)

// Part is the subset of a service's endpoints that one client receives when the service has an aperture.
type Part interface {
	Has(addr netip.AddrPort) bool
}

// partState tracks the parts of one service that one client has or should have. It is immutable. Both a nil Part and a
// nil *partState mean all endpoints.
type parts struct {
	sent []Part // The last acknowledged part and all parts sent since. The client may be using any of them.
	due  Part   // The part that the client should have.
	asOf uint64 // The push at which desired was computed.
}

// excludes reports whether the client neither has the endpoint nor is going to receive it.
func (p *parts) lack(addr netip.AddrPort) bool {
	has := func(part Part) bool { return part == nil || part.Has(addr) }
	return p != nil && !has(p.due) && !slices.ContainsFunc(p.sent, has)
}

// isUnaffected reports whether the change to an endpoint in push seq is irrelevant to the client.
func (p *parts) spare(addr netip.AddrPort, seq uint64) bool {
	return p != nil && p.asOf >= seq && p.lack(addr)
}

// BeginResponse records that a response is being built. Until RecordSent is called, the client's next part is unknown.
func (a *Acks) Collects() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.collects = true
}

// SetDesired records what the client should have as of push seq, and reports whether the client already has it or is
// being sent it. The result is always false for an item without a version.
func (a *Acks) Due(i Item, seq uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p := a.parts[i.Name]; p != nil && seq >= p.asOf {
		a.parts[i.Name] = &parts{sent: p.sent, due: i.Part, asOf: seq}
	}
	return !a.collects && i.Version != "" && a.advance(i.Name, i.Version, seq)
}

// recordPartSent records the part in a response. The caller must hold mu.
func (a *Acks) sentPart(i Item, seq uint64) {
	if i.Part == nil {
		delete(a.parts, i.Name)
		return
	}
	next := parts{sent: []Part{nil}} // Until the client acknowledges a part, it may have any endpoint.
	if p := a.parts[i.Name]; p != nil {
		next = *p
	}
	if len(next.sent) > maxPending {
		next.sent = []Part{nil}
	}
	next.sent = append(slices.Clip(next.sent), i.Part)
	if seq >= next.asOf {
		next.due, next.asOf = i.Part, seq
	}
	if a.parts == nil {
		a.parts = make(map[string]*parts, 1)
	}
	a.parts[i.Name] = &next
}

// recordPartAcked records that the client has acknowledged a part, and discards the parts sent before it. The caller
// must hold mu.
func (a *Acks) ackedPart(i Item) {
	p := a.parts[i.Name]
	if p == nil || i.Part == nil {
		return
	}
	if n := slices.Index(p.sent, i.Part); n > 0 {
		a.parts[i.Name] = &parts{sent: slices.Clone(p.sent[n:]), due: p.due, asOf: p.asOf}
	}
}

// reliableParts returns the part state for name. While a response is being built, the result is not valid for any push,
// because the desired part may be about to change. The caller must hold mu.
func (a *Acks) known(name string) *parts {
	p := a.parts[name]
	if p != nil && a.collects {
		return &parts{sent: p.sent, due: p.due}
	}
	return p
}

// progress returns the acknowledged push and the part state for name, and whether the client subscribes to it.
func (a *Acks) progress(name string) (seq uint64, p *parts, asked bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	st := a.entries.find(name)
	if st == nil {
		return 0, nil, false
	}
	return st.seq, a.known(name), true
}

// Streams is a snapshot of the progress of the streams that subscribe to one service.
type Streams []clientSeq

// Streams returns the progress of the streams that subscribe to a service.
func (l *Ledger) Streams(service string) (list Streams) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.streams {
		if seq, p, asked := c.Acks.progress(service); asked {
			list = append(list, clientSeq{seq: seq, parts: p})
		}
	}
	return list
}

// AllAcked reports whether push seq has been acknowledged by every stream that the endpoint at addr affects.
func (s Streams) Know(addr netip.AddrPort, seq uint64) bool {
	return !slices.ContainsFunc(s, func(c clientSeq) bool { return c.seq < seq && !c.parts.spare(addr, seq) })
}

// Holders describes the clients that have an endpoint.
type Holders struct {
	Have int `json:"have"`
	Of   int `json:"of"` // Of is the number of clients of the service.
	// Nodes lists the first maxHolders node IDs of the clients that have the endpoint, sorted.
	Nodes []string `json:"nodes,omitempty"`
}

// maxHolders is the maximum number of nodes that Holders lists.
const maxHolders = 100

// Holders returns the clients that have the endpoint at addr. No client has an endpoint that is out of service.
func (s Standings) Holders(addr netip.AddrPort) Holders {
	h := Holders{Of: len(s.acked)}
	for _, c := range s.acked {
		if s.at[addr].In && !c.parts.lack(addr) {
			h.Have, h.Nodes = h.Have+1, append(h.Nodes, c.node)
		}
	}
	return h.With(Holders{})
}

// Merge returns h combined with the result from another EDS server.
func (h Holders) With(o Holders) Holders {
	nodes := slices.Concat(h.Nodes, o.Nodes)
	slices.Sort(nodes)
	return Holders{h.Have + o.Have, h.Of + o.Of, nodes[:min(len(nodes), maxHolders)]}
}
