package status

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// common is what endpoints may have in common: a zone, a machine, or with a service the version.
type common struct {
	kind          Kind
	service, name string
}

// causes are the zones, machines and versions of which all endpoints are down, while others are up.
type causes struct {
	found []*cause
	of    map[*registry.Endpoint]*cause
	downs map[string][]down // by service
	n     int               // of them
}

type cause struct {
	common
	downs    []down
	services []string // that have endpoints there, sorted
}

// causesOf looks for what those endpoints have in common that are down: the widest that fits.
func causesOf(snap *registry.Snapshot) causes {
	c := causes{of: make(map[*registry.Endpoint]*cause), downs: make(map[string][]down)}
	ups := make(map[string]int) // by service; "" for all together
	for i := range snap.Services {
		svc := &snap.Services[i]
		list, up := downs(svc)
		if ups[""] += up; len(list) > 0 {
			c.downs[svc.Name], ups[svc.Name], c.n = list, up, c.n+len(list)
		}
	}
	if c.n < 2 { // one endpoint has nothing in common with others
		return c
	}
	look(&c, snap, ups, func(_ string, e *registry.Endpoint) fleet.Locality { return e.Locality }, func(at fleet.Locality) common { return common{Zone, "", zoneaware.NameOf(at)} })
	look(&c, snap, ups, placeOf, func(at place) common { return common{Machine, "", at.String()} })
	look(&c, snap, ups, func(service string, e *registry.Endpoint) [2]string {
		if e.Tags["version"] == "" {
			return [2]string{}
		}
		return [2]string{service, e.Tags["version"]}
	}, func(has [2]string) common { return common{Version, has[0], has[1]} })
	return c
}

// place is a machine: its name, or its address where it has none.
type place struct {
	name string
	ip   netip.Addr
}

func (p place) String() string {
	if p.ip.IsValid() {
		return p.ip.String()
	}
	return p.name
}

func placeOf(_ string, e *registry.Endpoint) place {
	if name := e.Tags[agentproto.TagMachine]; name != "" {
		return place{name: name}
	}
	return place{ip: e.Addr.Addr()}
}

// look adds the causes of one kind for endpoints that have none yet. What an endpoint has that is up is no cause; nor is what no
// other one can be compared with: all of a service in one zone may be down for another reason. The zero value of K is nothing.
func look[K comparable](c *causes, snap *registry.Snapshot, ups map[string]int, of func(service string, e *registry.Endpoint) K, name func(K) common) {
	if len(c.of) == c.n {
		return
	}
	groups := make(map[K]*cause)
	for i := range snap.Services {
		service := snap.Services[i].Name
		for _, d := range c.downs[service] {
			has := of(service, d.Endpoint)
			if has == *new(K) || c.of[d.Endpoint] != nil {
				continue
			}
			g := groups[has]
			if g == nil {
				g = &cause{common: name(has)}
				groups[has] = g
			}
			if g.downs = append(g.downs, d); len(g.services) == 0 || g.services[len(g.services)-1] != service {
				g.services = append(g.services, service)
			}
		}
	}
	maps.DeleteFunc(groups, func(_ K, g *cause) bool { return len(g.downs) < 2 || !g.compares(ups) })
	for i := range snap.Services {
		if len(groups) == 0 {
			return
		}
		service := snap.Services[i].Name
		for e := range snap.Services[i].EachServed() {
			if !e.IsDown() && e.State != registry.StateLying && e.State != registry.StateUnprobed {
				delete(groups, of(service, e))
			}
		}
	}
	for _, g := range slices.SortedFunc(maps.Values(groups), func(a, b *cause) int {
		return cmp.Or(strings.Compare(a.service, b.service), strings.Compare(a.name, b.name))
	}) {
		c.found = append(c.found, g)
		for _, d := range g.downs {
			c.of[d.Endpoint] = g
		}
	}
}

// compares reports whether others are up: of one of its services, or, if it has several, any.
func (c *cause) compares(ups map[string]int) bool {
	return slices.ContainsFunc(c.services, func(name string) bool { return ups[name] > 0 }) || len(c.services) > 1 && ups[""] > 0
}

// ofService returns the key of what has taken all endpoints of a service that are down; "" for none.
func (c *causes) ofService(name string) string {
	list := c.downs[name]
	if len(list) == 0 {
		return ""
	}
	first := c.of[list[0].Endpoint]
	if slices.ContainsFunc(list, func(d down) bool { return c.of[d.Endpoint] != first }) {
		return ""
	}
	return first.key()
}

// at returns the key of what has taken an endpoint of a service, or all endpoints at an IP address; "" for none.
func (c *causes) at(service string, addr netip.AddrPort) string {
	for _, d := range c.downs[service] {
		if d.Addr == addr {
			return c.of[d.Endpoint].key()
		}
	}
	return ""
}

// beside returns the key of what has taken the endpoints on the machine of a client or an EDS server, given where that one is;
// "" for none.
func (c *causes) beside(address string) string {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return ""
	}
	for _, of := range c.found {
		if of.kind != Version && slices.ContainsFunc(of.downs, func(d down) bool { return d.Addr.Addr() == at.Addr() }) {
			return of.key()
		}
	}
	return ""
}

// key names c; c may be nil.
func (c *cause) key() string {
	if c == nil {
		return ""
	}
	return key(string(c.kind), c.service, c.name)
}

// common adds what endpoints that are down have in common. It is a note once it has lasted, unless it causes something else
// that is a problem, and where other endpoints have taken their place.
func (s *finder) common(in Input) {
	lasts := make(map[string]bool)
	for _, p := range s.Problems {
		lasts[p.Because] = lasts[p.Because] || p.Kind != string(Failing) // requests may fail for another reason
	}
	for _, c := range s.causes.found {
		since := lastOf(c.downs)
		f := client.Finding{
			Kind:    string(c.kind),
			Service: c.service,
			Name:    c.name,
			Since:   since,
			Command: "rollcall hosts",
		}
		where := string(c.kind) + " " + sanitize.Clean(c.name)
		if c.kind == Version {
			where, f.Command = c.service+": "+where, f.Command+" "+quoted(c.service)
		}
		if machine := placeOf("", c.downs[0].Endpoint); c.kind == Zone && !slices.ContainsFunc(c.downs, func(d down) bool { return placeOf("", d.Endpoint) != machine }) {
			where += ", which is machine " + sanitize.Clean(machine.String())
		}
		f.Text = fmt.Sprintf("%s: none of its %d endpoints is up, for %s", where, len(c.downs), round(in.Now.Sub(since)))
		if len(c.services) > 1 {
			f.Text += fmt.Sprintf("; services there: %s", strings.Join(sanitize.Few(c.services), ", "))
		}
		missing := func(name string) bool { return in.Losses.missing(name, since) }
		if lasts[c.key()] || in.Now.Sub(since) < fresh && slices.ContainsFunc(c.services, missing) {
			s.Problems = append(s.Problems, f)
		} else {
			s.Notes = append(s.Notes, f)
		}
	}
}

// missing reports whether a service has fewer endpoints than before some went, as far as is known.
func (l Losses) missing(service string, went time.Time) bool {
	_, some := l.Of[service]
	return some || went.Before(l.Began) || l.Began.IsZero()
}
