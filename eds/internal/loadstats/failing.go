package loadstats

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	enough   = 5   // requests of a client that all fail say something about an endpoint
	mostFor  = 100 // zones that speak for an endpoint
	mostBad  = 16  // clients that speak against it
	machines = 2   // of a zone among these: more prove no more
)

// Testimony is what clients say of an endpoint by their latest requests.
type Testimony struct {
	Endpoint netip.AddrPort `json:"endpoint"`
	For      []Witness      `json:"for,omitempty"`     // some of their requests succeeded
	Against  []Witness      `json:"against,omitempty"` // all of them failed
}

// Witness is where a client runs.
type Witness struct {
	Region  string     `json:"region,omitempty"`
	Zone    string     `json:"zone,omitempty"`
	Machine netip.Addr `json:"machine,omitzero"` // fleet.Party of its address; only of those against an endpoint
}

func (w Witness) locality() fleet.Locality { return fleet.Locality{Region: w.Region, Zone: w.Zone} }

// About names endpoints, by service.
type About map[string][]netip.AddrPort

// Heard is what the clients of one EDS server say, and where they run.
type Heard struct {
	Said     map[string][]Testimony `json:"said,omitempty"` // by service
	Machines []netip.Addr           `json:"machines"`       // of its clients: all of them, or two
}

// About returns the endpoints of which h says something.
func (h Heard) About() About {
	about := make(About)
	for service, said := range h.Said {
		for _, t := range said {
			about[service] = append(about[service], t.Endpoint)
		}
	}
	return about
}

// mostSent is of how many endpoints EDS servers tell each other.
const mostSent = 1000

// Sent returns h as other EDS servers receive it: they leave out what is too much, too. It changes h.
func (h Heard) Sent() Heard {
	sent, left := make(map[string][]Testimony), mostSent
	for _, service := range slices.Sorted(maps.Keys(h.Said)) {
		said := h.Said[service]
		slices.SortFunc(said, func(a, b Testimony) int { return a.Endpoint.Compare(b.Endpoint) })
		said = said[:min(left, len(said))]
		for i, t := range said {
			said[i].For, said[i].Against = t.For[:min(len(t.For), mostFor)], t.Against[:min(len(t.Against), mostBad)]
		}
		if len(said) > 0 {
			sent[service] = said
		}
		left -= len(said)
	}
	return Heard{sent, h.Machines}
}

// Testimonies returns what clients say of endpoints, by service: of these, and of those on which all requests of
// some client fail.
func (t *Table) Testimonies(about About) map[string][]Testimony {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[string][]Testimony)
	for name, s := range t.services {
		asked := make(map[netip.AddrPort]bool, len(about[name]))
		for _, addr := range about[name] {
			asked[addr] = true
		}
		for at, l := range s.places {
			if !at.Addr.IsValid() {
				continue
			}
			known := asked[at.Addr]
			if !known && l.recent.at(s.covered.epoch).sum().failed < enough {
				continue
			}
			if said := l.testimony(s.covered.epoch); known || len(said.Against) > 0 {
				all[name] = append(all[name], said)
			}
		}
	}
	return all
}

// Failing returns how many clients fail with all of their requests to an endpoint.
func (t *Table) Failing(name string, addr netip.AddrPort) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.services[name]
	if s == nil || s.places[Place{Addr: addr}] == nil {
		return 0
	}
	for _, p := range s.places[Place{Addr: addr}].parts {
		if sum := p.recent.at(s.covered.epoch).sum(); sum.failed == sum.done && sum.done >= enough {
			n++
		}
	}
	return n
}

func (l *load) testimony(epoch int32) Testimony {
	said := Testimony{Endpoint: l.place.Addr}
	for c, p := range l.parts {
		w := Witness{Region: c.At.Region, Zone: c.At.Zone}
		switch n := p.recent.at(epoch).sum(); {
		case n.failed < n.done:
			if len(said.For) < mostFor && !slices.Contains(said.For, w) {
				said.For = append(said.For, w)
			}
		case n.done >= enough:
			w.Machine = c.from.addr
			if len(said.Against) < mostBad && !slices.Contains(said.Against, w) && said.against(c.At) < machines {
				said.Against = append(said.Against, w)
			}
		}
	}
	return said
}

// against counts the machines of a zone that speak against the endpoint.
func (t Testimony) against(zone fleet.Locality) (n int) {
	for _, w := range t.Against {
		if w.locality() == zone {
			n++
		}
	}
	return n
}

// Verdict is what all clients say together of an endpoint: that their requests fail, or that some succeed.
type Verdict struct {
	Addr  netip.AddrPort
	Zone  fleet.Locality // whose clients say so, and those elsewhere do not; zero for all clients
	Fails bool
	Firm  bool       // clients on several machines say that it fails
	From  netip.Addr // the machine of those that say so, if it is one
}

// Weigh returns the verdicts on the endpoints of a service, by address, from testimonies that may be of several
// EDS servers. A single request that succeeds outweighs all that fail.
func Weigh(testimonies []Testimony) (all []Verdict) {
	together := make(map[netip.AddrPort]Testimony)
	for _, t := range testimonies {
		sum := together[t.Endpoint]
		together[t.Endpoint] = Testimony{t.Endpoint, slices.Concat(sum.For, t.For), slices.Concat(sum.Against, t.Against)}
	}
	for _, t := range together {
		all = append(all, t.verdicts()...)
	}
	slices.SortFunc(all, func(a, b Verdict) int { return cmp.Or(a.Addr.Compare(b.Addr), a.Zone.Compare(b.Zone)) })
	return all
}

func (t Testimony) verdicts() (said []Verdict) {
	good, bad := make(map[fleet.Locality]bool), make(map[fleet.Locality][]netip.Addr) // machines, by zone
	for _, w := range t.For {
		good[w.locality()] = true
	}
	for _, w := range t.Against {
		bad[w.locality()] = append(bad[w.locality()], w.Machine)
	}
	if len(good) == 0 && len(bad) > 0 {
		return []Verdict{against(t.Endpoint, fleet.Locality{}, slices.Concat(slices.Collect(maps.Values(bad))...))}
	}
	for zone, from := range bad {
		if !good[zone] && zone != (fleet.Locality{}) {
			said = append(said, against(t.Endpoint, zone, from))
		}
	}
	if len(good) > 0 {
		good[fleet.Locality{}] = true
	}
	for zone := range good {
		said = append(said, Verdict{Addr: t.Endpoint, Zone: zone})
	}
	return said
}

// against is the verdict of clients on these machines.
func against(addr netip.AddrPort, zone fleet.Locality, machines []netip.Addr) Verdict {
	v := Verdict{Addr: addr, Zone: zone, Fails: true, From: machines[0]}
	if slices.ContainsFunc(machines, func(a netip.Addr) bool { return a != v.From }) {
		v.Firm, v.From = true, netip.Addr{}
	}
	return v
}
