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

// causeKey identifies something that down endpoints can have in common: a zone, a machine, or one version of a service.
type common struct {
	kind          Kind
	service, name string
}

// causeIndex holds the likely root causes of an outage. A cause is a zone, machine or version whose endpoints are all
// down while endpoints elsewhere are up. Findings refer to their cause by its key, so that one incident is shown as one
// problem.
type causes struct {
	found []*cause
	of    map[*registry.Endpoint]*cause
	downs map[string][]down // Down endpoints by service name.
	n     int               // Total number of endpoints in downByService.
}

// cause is a zone, machine or version together with the down endpoints that it explains.
type cause struct {
	common
	downs    []down
	services []string // Sorted names of the services that those endpoints belong to.
}

// findCauses groups the down endpoints by what they have in common. It tries zones, then machines, then versions, so
// that each endpoint is attributed to the broadest cause that fits.
func causesOf(snap *registry.Snapshot) causes {
	c := causes{of: make(map[*registry.Endpoint]*cause), downs: make(map[string][]down)}
	ups := make(map[string]int) // Keyed by service. The key "" holds the total.
	for i := range snap.Services {
		svc := &snap.Services[i]
		list, up := downs(svc)
		if ups[""] += up; len(list) > 0 {
			c.downs[svc.Name], ups[svc.Name], c.n = list, up, c.n+len(list)
		}
	}
	if c.n < 2 { // A shared cause needs at least two down endpoints.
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

// machineID identifies a machine by the name that its agent reports, or by its IP address if it has no name.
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

// addCauses groups the down endpoints that have no cause yet by the value of groupBy, and records the groups that
// qualify as causes. A group does not qualify if an endpoint with the same value is up, or if there is no healthy
// endpoint to compare it with: a service that runs in only one zone may be down for a reason unrelated to the zone. The
// zero value of K means that the endpoint belongs to no group.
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

// hasHealthyBaseline reports whether endpoints outside the cause are up. They must belong to the affected service,
// unless the cause affects several services, in which case any service will do.
func (c *cause) compares(ups map[string]int) bool {
	return slices.ContainsFunc(c.services, func(name string) bool { return ups[name] > 0 }) || len(c.services) > 1 && ups[""] > 0
}

// keyForService returns the key of the cause that explains all of a service's down endpoints, or "" if no single cause
// does.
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

// keyForEndpoint returns the key of the cause that explains why an endpoint is down, or "" if there is none.
func (c *causes) at(service string, addr netip.AddrPort) string {
	for _, d := range c.downs[service] {
		if d.Addr == addr {
			return c.of[d.Endpoint].key()
		}
	}
	return ""
}

// keyForMachineAt takes the ip:port of a client or an EDS server, and returns the key of the zone or machine outage
// that includes endpoints at the same IP address. It returns "" if there is none.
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

// key returns the value for Finding.Because that refers to c, or "" if c is nil.
func (c *cause) key() string {
	if c == nil {
		return ""
	}
	return key(string(c.kind), c.service, c.name)
}

// reportSharedCauses adds a finding for each cause. The finding is a problem if it causes another problem, or if it is
// recent and the lost endpoints have not been replaced. Otherwise it is only a note.
func (s *finder) common(in Input) {
	lasts := make(map[string]bool)
	for _, p := range s.Problems {
		// Requests may be failing for an unrelated reason.
		lasts[p.Because] = lasts[p.Because] || p.Kind != string(Failing)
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

// isStillMissing reports whether a service may still have fewer endpoints than it had before downSince. If tracking had
// not started by then, it assumes so.
func (l Losses) missing(service string, went time.Time) bool {
	_, some := l.Of[service]
	return some || went.Before(l.Began) || l.Began.IsZero()
}
