package loadstats

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Load is how many requests a place has.
type Load struct {
	Requests float64 `json:"Requests"` // that ended, each second
	Failed   float64 `json:"Failed"`   // of them
	Active   uint64  `json:"Active"`   // in flight
}

func (a Load) plus(b Load) Load {
	return Load{a.Requests + b.Requests, a.Failed + b.Failed, a.Active + b.Active}
}

// Loads is what clients report of a service.
type Loads struct {
	Clients    int // that report; none of the rest is known without any
	Total      Load
	Localities map[fleet.Locality]Load // of gRPC clients, which do not count by endpoint
	endpoints  map[netip.AddrPort]Load
}

// At returns the load of an endpoint.
func (l Loads) At(addr netip.AddrPort) Load { return l.endpoints[addr] }

// With returns l with what clients of another EDS server report. l must not be used afterwards.
func (l Loads) With(clients int, total Load, endpoints iter.Seq2[netip.AddrPort, Load]) Loads {
	l.Clients, l.Total = l.Clients+clients, l.Total.plus(total)
	if l.endpoints == nil {
		l.endpoints = make(map[netip.AddrPort]Load)
	}
	for addr, n := range endpoints {
		l.endpoints[addr] = l.endpoints[addr].plus(n)
	}
	return l
}

// Of returns what clients report of a service.
func (t *Table) Of(name string) Loads {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.services[name]
	if s == nil {
		return Loads{}
	}
	all := Loads{Clients: len(s.clients), Localities: make(map[fleet.Locality]Load), endpoints: make(map[netip.AddrPort]Load, len(s.places))}
	for at, l := range s.places {
		n := l.recent.each(s.covered, len(s.clients), l.active)
		all.Total = all.Total.plus(n)
		if at.Addr.IsValid() {
			all.endpoints[at.Addr] = n
		} else {
			all.Localities[at.At] = n
		}
	}
	return all
}

// Ended counts requests that ended, and those of them that failed.
type Ended struct {
	Done, Failed       uint64 // within the last 5 to 10 seconds
	AllDone, AllFailed uint64 // since some client reports of the endpoint
}

// Ended returns how many requests to each endpoint of a service ended.
func (t *Table) Ended(name string, now time.Time) map[netip.AddrPort]Ended {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[netip.AddrPort]Ended)
	if s := t.services[name]; s != nil {
		for at, l := range s.places {
			n := l.recent.at(t.epoch(now)).sum()
			all[at.Addr] = Ended{uint64(n.done), uint64(n.failed), l.total.Done, l.total.Failed}
		}
	}
	return all
}

// Total counts the requests of a service since clients report of it.
type Total struct {
	Done, Failed, Active uint64
	Clients              int
}

// Totals returns that of each service, by name.
func (t *Table) Totals() map[string]Total {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[string]Total, len(t.services))
	for name, s := range t.services {
		n := Total{Done: s.total.Done, Failed: s.total.Failed, Clients: len(s.clients)}
		for _, l := range s.places {
			n.Active += l.active
		}
		all[name] = n
	}
	return all
}

// Traffic is what a service has had within the last 5 to 10 seconds, or since far fewer of its requests fail.
type Traffic struct {
	Requests Requests
	Each     float64 // that ended each second
}

// Traffic returns that of each service of which a client reports, by name.
func (t *Table) Traffic(now time.Time) map[string]Traffic {
	t.mu.Lock()
	defer t.mu.Unlock()
	all, epoch := make(map[string]Traffic, len(t.services)), t.epoch(now)
	for name, s := range t.services {
		if n := s.recent.at(epoch).lasting(); n.done > 0 {
			all[name] = Traffic{Requests{uint64(n.done), uint64(n.failed)}, s.recent.each(s.covered, len(s.clients), 0).Requests}
		}
	}
	return all
}

// Part is what one client reports of an endpoint.
type Part struct {
	Node string
	At   fleet.Locality
	Load
}

// Parts returns what each client reports of an endpoint, the busiest first.
func (t *Table) Parts(name string, addr netip.AddrPort) []Part {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.services[name]
	if s == nil || s.places[Place{Addr: addr}] == nil {
		return nil
	}
	l := s.places[Place{Addr: addr}]
	parts := make([]Part, 0, len(l.parts))
	for c, p := range l.parts {
		parts = append(parts, Part{c.Node, c.At, p.recent.each(c.services[name].covered, 1, p.active)})
	}
	slices.SortFunc(parts, func(a, b Part) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), cmp.Compare(b.Active, a.Active), cmp.Compare(a.Node, b.Node))
	})
	return parts
}

// each is what r has of each second that was covered, by so many clients. Reports of a moment ago
// count too: the last one of each client is up to an Interval old.
func (r recent) each(covered recent, clients int, active uint64) Load {
	epoch := covered.epoch
	n, over := r.at(epoch).sum(), float64(covered.sum().over)/1000/float64(clients)
	if over <= 0 {
		return Load{Active: active}
	}
	return Load{float64(n.done) / over, float64(n.failed) / over, active}
}
