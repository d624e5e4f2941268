package route

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// claim is a route that a service asks for.
type claim struct {
	fleet.Route
	*Service
	source Source

	// What it counts besides Service.Alive, in this order.
	signed bool
	held   bool // it has the route, as the EDS servers share it
	had    bool // it had the route in the last table
	named  int  // 2: the service is named like the host; 1: but for upper case; 0: no

	refused string // why it is not followed; "": it is
	rival   string // the service that has the route then, if any
}

// compare puts the claim first that comes first: before others that of an incumbent. Of two
// incumbents one of which has a part of the other's route, that one was first, since it would not have
// it otherwise. The rest of the order only matters where no server knows who had the route first.
func (c *claim) compare(o *claim) int {
	incumbents := cmpx.TrueFirst(c.incumbent(), o.incumbent())
	if incumbents == 0 && c.incumbent() {
		incumbents = cmp.Or(len(o.Prefix)-len(c.Prefix), cmpx.TrueFirst(c.held, o.held))
	}
	return cmp.Or(
		cmpx.TrueFirst(c.signed, o.signed), cmpx.TrueFirst(c.Alive, o.Alive), incumbents,
		-cmp.Compare(c.named, o.named), strings.Compare(c.Name, o.Name), strings.Compare(c.Prefix, o.Prefix), strings.Compare(c.Host, o.Host),
	)
}

func (c *claim) incumbent() bool { return c.held || c.had }

// claims returns what services claim, in the order in which it counts.
func (in *Input) claims() []*claim {
	held := make(map[Holder]bool, len(in.Holders))
	for _, h := range in.Holders {
		held[h] = true
	}
	all := make([]*claim, 0, len(in.Services))
	add := func(c claim) {
		c.signed, c.held = in.Rights.signed(c.Name), held[Holder{c.Route, c.Name}]
		c.had = in.Before != nil && in.Before.has[c.Route] == c.Name
		all = append(all, &c)
	}
	for i := range in.Services {
		s := &in.Services[i]
		own, named := ownRoute(s.Name)
		if named > 0 {
			source, refused := in.Rights.source(s.Name, own.Host)
			add(claim{Route: own, Service: s, source: source, named: named, refused: refused})
		}
		for n, r := range s.Routes {
			if named > 0 && r == own {
				continue
			}
			source, refused := in.Rights.source(s.Name, r.Host)
			if n >= MaxOfService && refused == "" {
				refused = fmt.Sprintf("its members claim %d routes, and at most %d are allowed", len(s.Routes), MaxOfService)
			}
			add(claim{Route: r, Service: s, source: source, refused: refused})
		}
	}
	slices.SortFunc(all, (*claim).compare)
	return all
}

// ownRoute returns the route of a service's name, and how much it is like it: 2, 1 if the name has
// upper case, 0 if no client can send the name as Host.
func ownRoute(service string) (fleet.Route, int) {
	r := fleet.Route{Host: strings.ToLower(service), Prefix: "/"}
	switch {
	case !fleet.IsHostName(service):
		return r, 0
	case r.Host != service:
		return r, 1
	default:
		return r, 2
	}
}

// nearest returns what m has for r, or else for the longest prefix of it.
func nearest[T any](m map[fleet.Route]T, r fleet.Route) (found T, ok bool) {
	for {
		if found, ok = m[r]; ok || r.Prefix == "/" {
			return found, ok
		}
		r = parent(r)
	}
}

// parent returns the route that has r, which is not all of its host: shop/a for shop/a/b.
func parent(r fleet.Route) fleet.Route {
	return fleet.Route{Host: r.Host, Prefix: r.Prefix[:max(1, strings.LastIndexByte(r.Prefix, '/'))]}
}
