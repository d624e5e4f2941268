package peers

import (
	"context"
	"encoding/json"
	"iter"
	"net/netip"
	"sync"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Acks are how far the clients of an EDS server are with services, and what they report of them, and with routes by HOST[/PREFIX].
type Acks struct {
	Services map[string]ServiceAcks `json:"services"`         // that clients ask for
	Routes   map[string]Ack         `json:"routes,omitempty"` // that clients follow
}

// ServiceAcks are those of one service.
type ServiceAcks struct {
	Clients int                    `json:"clients"`          // that ask for it
	Report  int                    `json:"report,omitempty"` // that report of their requests
	Load    loadstats.Load         `json:"load,omitzero"`    // of these
	At      map[netip.AddrPort]Ack `json:"at,omitempty"`
}

// Ack is how far clients are with one endpoint or route.
type Ack struct {
	In     bool     `json:"in,omitempty"` // the endpoint is in service
	Have   int      `json:"have,omitempty"`
	Of     int      `json:"of"`
	Behind []string `json:"behind,omitempty"` // some of the others

	Load loadstats.Load `json:"load,omitzero"`
}

func ackOf(st ledger.AckStatus) Ack {
	return Ack{In: st.In, Have: st.Have, Of: st.Of, Behind: st.Behind}
}

// Add adds the clients of another server to those of this one. None of them has a change of which their server does not know yet.
func (a Ack) Add(st ledger.AckStatus) ledger.AckStatus {
	if st.Of += a.Of; a.In == st.In {
		st.Have += a.Have
	}
	return st.WithBehind(a.Behind)
}

// Loads returns what they report of each endpoint.
func (s ServiceAcks) Loads() iter.Seq2[netip.AddrPort, loadstats.Load] {
	return func(yield func(netip.AddrPort, loadstats.Load) bool) {
		for addr, a := range s.At {
			if !yield(addr, a.Load) {
				return
			}
		}
	}
}

// Place returns how far they are with the endpoint at addr.
func (s ServiceAcks) Place(addr netip.AddrPort) Ack {
	if a, known := s.At[addr]; known {
		return a
	}
	return Ack{Have: s.Clients, Of: s.Clients} // it is out
}

// acks answers another server for the clients of this one.
func (a Asked) acks(q question) Acks {
	all := Acks{Services: make(map[string]ServiceAcks), Routes: make(map[string]Ack)}
	for _, name := range q.Services {
		standings, reported := a.Standings(name), a.Loads(name)
		s := ServiceAcks{Clients: standings.Clients(), Report: reported.Clients, Load: reported.Total, At: make(map[netip.AddrPort]Ack)}
		if s.Clients+s.Report == 0 {
			continue
		}
		for addr, st := range standings.Each() {
			if load := reported.At(addr); st.In || !st.Acked() || load != (loadstats.Load{}) {
				ack := ackOf(st)
				ack.Load = load
				s.At[addr] = ack
			}
		}
		all.Services[name] = s
	}
	for _, name := range q.Routes {
		if r, err := fleet.ParseRoute(name); err == nil {
			all.Routes[name] = ackOf(a.Route(r))
		}
	}
	return all
}

func (a Asked) holders(q question) (h ledger.Holders) {
	if len(q.Services) == 1 {
		h = a.Standings(q.Services[0]).Holders(q.Addr)
	}
	return h
}

// Acks asks the other servers how far their clients are.
func (p *Peers) Acks(ctx context.Context, services, routes []string) []Acks {
	return askOfClients[Acks](ctx, p, question{Peer: "acks", Services: services, Routes: routes})
}

// Holders asks the other servers which of their clients have an endpoint.
func (p *Peers) Holders(ctx context.Context, service string, addr netip.AddrPort) (all ledger.Holders) {
	for _, h := range askOfClients[ledger.Holders](ctx, p, question{Peer: "holders", Services: []string{service}, Addr: addr}) {
		all = all.Merge(h)
	}
	return all
}

// askOfClients returns the answers of the other servers. Those that do not answer at once are left out, and so are those of
// earlier releases, which never do.
func askOfClients[T any](ctx context.Context, p *Peers, asked question) (heard []T) {
	ctx, cancel := context.WithTimeout(ctx, heardWithin)
	defer cancel()
	if p.acking.Acquire(ctx, 1) != nil {
		return nil
	}
	defer p.acking.Release(1)
	var (
		asking sync.WaitGroup
		mu     sync.Mutex // guards heard
	)
	q := encode(asked)
	for _, m := range p.others() {
		if p.isSilent(m) || p.isEarlier(m) {
			continue
		}
		asking.Go(func() {
			var a T
			if b, err := p.Ask(ctx, m, q); err == nil && json.Unmarshal(b, &a) == nil {
				mu.Lock()
				defer mu.Unlock()
				heard = append(heard, a)
			}
		})
	}
	asking.Wait()
	return heard
}
