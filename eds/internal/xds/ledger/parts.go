package ledger

import (
	"net/netip"
	"slices"
)

// Part is the subset of a service's endpoints that one client receives when the service has an aperture, which limits
// how many endpoints each client gets.
type Part interface {
	Has(addr netip.AddrPort) bool
}

// partState tracks the parts of one service that one client has or should have. It exists so that a change to an
// endpoint, such as a drain, waits only for the clients whose part contains that endpoint. Changes are identified by
// the sequence number of their push (the update that published them).
//
// A partState is immutable. Both a nil Part and a nil *partState mean all endpoints.
type partState struct {
	sent    []Part // The last acknowledged part and all parts sent since. The client may be using any of them.
	desired Part   // The part that the client should have.
	asOf    uint64 // The push at which desired was computed.
}

// excludes reports whether the client neither has the endpoint nor is going to receive it.
func (p *partState) excludes(addr netip.AddrPort) bool {
	has := func(part Part) bool { return part == nil || part.Has(addr) }
	return p != nil && !has(p.desired) && !slices.ContainsFunc(p.sent, has)
}

// isUnaffected reports whether the change to an endpoint in push seq is irrelevant to the client.
func (p *partState) isUnaffected(addr netip.AddrPort, seq uint64) bool {
	return p != nil && p.asOf >= seq && p.excludes(addr)
}

// BeginResponse records that a response is being built. Until RecordSent is called, the client's next part is unknown.
func (a *Acks) BeginResponse() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.buildingResponse = true
}

// UpdateDesired records what the client should have as of push seq. If the client already has that content or is being
// sent it, UpdateDesired also advances the client to that push (see Advance), and returns true. The result is always
// false for an item without a version.
func (a *Acks) UpdateDesired(item Item, seq uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p := a.parts[item.Name]; p != nil && seq >= p.asOf {
		a.parts[item.Name] = &partState{sent: p.sent, desired: item.Part, asOf: seq}
	}
	return !a.buildingResponse && item.Version != "" && a.advance(item.Name, item.Version, seq)
}

// recordPartSent records the part in a response. The caller must hold mu.
func (a *Acks) recordPartSent(item Item, seq uint64) {
	if item.Part == nil {
		delete(a.parts, item.Name)
		return
	}
	next := partState{sent: []Part{nil}} // Until the client acknowledges a part, it may have any endpoint.
	if p := a.parts[item.Name]; p != nil {
		next = *p
	}
	if len(next.sent) > maxPending {
		next.sent = []Part{nil}
	}
	next.sent = append(slices.Clip(next.sent), item.Part)
	if seq >= next.asOf {
		next.desired, next.asOf = item.Part, seq
	}
	if a.parts == nil {
		a.parts = make(map[string]*partState, 1)
	}
	a.parts[item.Name] = &next
}

// recordPartAcked records that the client has acknowledged a part, and discards the parts sent before it. The caller
// must hold mu.
func (a *Acks) recordPartAcked(item Item) {
	p := a.parts[item.Name]
	if p == nil || item.Part == nil {
		return
	}
	if n := slices.Index(p.sent, item.Part); n > 0 {
		a.parts[item.Name] = &partState{sent: slices.Clone(p.sent[n:]), desired: p.desired, asOf: p.asOf}
	}
}

// reliableParts returns the part state for name. While a response is being built, the result is not valid for any push,
// because the desired part may be about to change. The caller must hold mu.
func (a *Acks) reliableParts(name string) *partState {
	p := a.parts[name]
	if p != nil && a.buildingResponse {
		return &partState{sent: p.sent, desired: p.desired}
	}
	return p
}

// progress returns the acknowledged push and the part state for name, and whether the client subscribes to it.
func (a *Acks) progress(name string) (seq uint64, p *partState, subscribed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ent := a.entries.find(name)
	if ent == nil {
		return 0, nil, false
	}
	return ent.seq, a.reliableParts(name), true
}

// Streams is a snapshot of the progress of the streams that subscribe to one service.
type Streams []clientProgress

// Streams returns the progress of the streams that subscribe to a service.
func (l *Ledger) Streams(service string) (list Streams) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.streams {
		if seq, p, subscribed := c.Acks.progress(service); subscribed {
			list = append(list, clientProgress{seq: seq, parts: p})
		}
	}
	return list
}

// AllAcked reports whether push seq has been acknowledged by every stream that the endpoint at addr affects.
func (s Streams) AllAcked(addr netip.AddrPort, seq uint64) bool {
	return !slices.ContainsFunc(s, func(c clientProgress) bool { return !c.hasChange(addr, seq) })
}

// Holders describes the clients that have an endpoint.
type Holders struct {
	// Count is the number of clients that have the endpoint.
	Count int `json:"have"`
	Total int `json:"of"` // Total is the number of clients of the service.
	// Nodes lists the first maxHolders node IDs of the clients that have the endpoint, sorted.
	Nodes []string `json:"nodes,omitempty"`
	// Labels is like Nodes, but has a Label for each client.
	Labels []string `json:"labels,omitempty"`
}

// maxHolders is the maximum number of nodes that Holders lists.
const maxHolders = 100

// Holders returns the clients that have the endpoint at addr. No client has an endpoint that is out of service.
func (s ServiceAcks) Holders(addr netip.AddrPort) Holders {
	h := Holders{Total: len(s.subscribers)}
	for _, c := range s.subscribers {
		if s.byAddr[addr].InService && !c.parts.excludes(addr) {
			h.Count, h.Nodes = h.Count+1, append(h.Nodes, c.node)
			h.Labels = append(h.Labels, Label(c.node, c.host))
		}
	}
	return h.Merge(Holders{})
}

// Merge returns h combined with the result from another EDS server.
func (h Holders) Merge(o Holders) Holders {
	first := func(a, b []string) []string {
		all := slices.Concat(a, b)
		slices.Sort(all)
		return all[:min(len(all), maxHolders)]
	}
	return Holders{h.Count + o.Count, h.Total + o.Total, first(h.Nodes, o.Nodes), first(h.Labels, o.Labels)}
}
