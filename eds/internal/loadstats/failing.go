package loadstats

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	enough   = 5   // A client counts as failing only if all of at least this many requests failed.
	mostFor  = 100 // Zones listed in Evidence.Succeeding.
	mostBad  = 16  // Clients listed in Evidence.Failing.
	machines = 2   // Failing machines listed per zone. More would prove nothing further.
)

// Evidence summarizes how clients' recent requests to one endpoint went. It is the input for outlier detection, which
// finds endpoints that pass health checks but fail real requests.
type Testimony struct {
	Endpoint netip.AddrPort `json:"endpoint"`
	For      []Witness      `json:"for,omitempty"`     // Zones from which some requests succeeded.
	Against  []Witness      `json:"against,omitempty"` // Clients whose requests all failed.
}

// Observer is the location of a client.
type Witness struct {
	Region string `json:"region,omitempty"`
	Zone   string `json:"zone,omitempty"`
	// The fleet.Party of the client's address. Set only in Evidence.Failing.
	Machine netip.Addr `json:"machine,omitzero"`
}

func (w Witness) locality() fleet.Locality { return fleet.Locality{Region: w.Region, Zone: w.Zone} }

// EndpointSet lists endpoints by service.
type About map[string][]netip.AddrPort

// ServerEvidence is the evidence from the clients of one EDS server. Servers exchange it.
type Heard struct {
	Said map[string][]Testimony `json:"said,omitempty"`
	// The machines that the clients run on, or just two if there are more.
	Machines []netip.Addr `json:"machines"`
}

// Endpoints returns the endpoints that h has evidence about.
func (h Heard) About() About {
	about := make(About)
	for service, said := range h.Said {
		for _, t := range said {
			about[service] = append(about[service], t.Endpoint)
		}
	}
	return about
}

// maxSharedEndpoints limits the endpoints for which EDS servers exchange evidence.
const mostSent = 1000

// Truncated returns h, cut to the limits for exchanging evidence. Receivers apply the same limits. It modifies the
// slices in h.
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

// Evidence returns evidence by service. It covers the wanted endpoints, and any other endpoint for which all requests
// of some client fail.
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

// FailingClients returns the number of clients whose recent requests to an endpoint have all failed.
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

// failingMachines counts the machines in a zone whose requests to the endpoint fail.
func (t Testimony) against(zone fleet.Locality) (n int) {
	for _, w := range t.Against {
		if w.locality() == zone {
			n++
		}
	}
	return n
}

// Verdict is the conclusion from all evidence about an endpoint: either all requests to it fail, or some succeed.
type Verdict struct {
	Addr  netip.AddrPort
	Zone  fleet.Locality // The zone whose clients the verdict applies to. Zero means all clients.
	Fails bool
	Firm  bool       // Requests fail from more than one machine.
	From  netip.Addr // The machine whose requests fail, if there is only one.
}

// Verdicts combines evidence about a service's endpoints, possibly from several EDS servers, and returns the verdicts
// sorted by address. One successful request outweighs any number of failures.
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
	// bad holds the failing machines of each zone.
	good, bad := make(map[fleet.Locality]bool), make(map[fleet.Locality][]netip.Addr)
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

// failureVerdict returns the verdict for an endpoint whose requests fail from the given machines.
func against(addr netip.AddrPort, zone fleet.Locality, machines []netip.Addr) Verdict {
	v := Verdict{Addr: addr, Zone: zone, Fails: true, From: machines[0]}
	if slices.ContainsFunc(machines, func(a netip.Addr) bool { return a != v.From }) {
		v.Firm, v.From = true, netip.Addr{}
	}
	return v
}
