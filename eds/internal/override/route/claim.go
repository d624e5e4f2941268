package route

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// claim is a service's request to receive the traffic of a route, which is a host and a path prefix. Every service
// claims the host that matches its name, and its members can announce further routes. When claims compete, the one with
// the highest priority wins and its service becomes the route's holder. A claim is signed if the service's members must
// prove with a service key that they belong to it.
type claim struct {
	fleet.Route
	*Service
	source Source

	granted         bool   // The operator lets the service use the host. See Permissions.grants.
	publicRejection string // Why the claim does not apply to outside callers, or "" if it does.

	// These fields and Service.Alive determine the claim's priority. See compare.
	signed         bool
	recordedHolder bool // The replicated records list the service as the route's holder.
	previousHolder bool // The service was the route's holder in the previous table, or stands in for an absent one.
	nameMatch      int  // 2 if the host is the service's name, 1 if they differ only in case, otherwise 0.

	rejection string // Why the claim is rejected, or "" if it is accepted.
	heldBy    string // The service that holds the route or its parent, if that is why the claim is rejected.

	isNextInLine bool // See Conflict.IsNextInLine.
}

// compare orders claims by priority: signed claims first, then those of live services, then those of incumbents
// (services that already hold the route). Between two incumbents the longer prefix goes first. For example, if one
// service holds shop/ and another holds shop/cart, then shop/cart was either the older claim or allowed below shop/,
// so it must stay. The remaining criteria matter only when no server knows who had the route first.
func (c *claim) compare(o *claim) int {
	incumbents := cmpx.TrueFirst(c.isIncumbent(), o.isIncumbent())
	if incumbents == 0 && c.isIncumbent() {
		incumbents = cmp.Or(len(o.Prefix)-len(c.Prefix), cmpx.TrueFirst(c.recordedHolder, o.recordedHolder))
	}
	return cmp.Or(
		cmpx.TrueFirst(c.signed, o.signed), cmpx.TrueFirst(c.Alive, o.Alive), incumbents, -cmp.Compare(c.Waited, o.Waited),
		-cmp.Compare(c.nameMatch, o.nameMatch), strings.Compare(c.Name, o.Name),
		strings.Compare(c.Prefix, o.Prefix), strings.Compare(c.Host, o.Host),
	)
}

func (c *claim) isIncumbent() bool { return c.recordedHolder || c.previousHolder }

// blocker returns the accepted claim of another service that c has to yield to, or nil if there is none.
// For example, if shop holds example.org/ and cart claims example.org/cart, cart yields unless the operator has granted
// it the host. Even then it yields if shop is signed, or if the host is a service's name.
func (c *claim) blocker(accepted map[fleet.Route]*claim) *claim {
	holder, taken := LongestPrefixMatch(accepted, c.Route)
	switch {
	case !taken || holder.Name == c.Name:
		return nil
	case holder.Route == c.Route || !c.granted:
		return holder
	}
	// The claim is for a path below the holder's route. Any route above it can forbid that, not only the closest.
	for r := c.Route; r.Prefix != "/"; {
		r = parent(r)
		above := accepted[r]
		if above == nil || above.Name == c.Name {
			continue
		}
		if above.signed || above.source == ServiceName {
			return above
		}
	}
	return nil
}

// claims returns the claims of all services, in order of priority.
func (in *Input) claims() []*claim {
	held := make(map[Holder]bool, len(in.Holders))
	for _, h := range in.Holders {
		held[h] = true
	}
	standIns := in.continuingStandIns()
	all := make([]*claim, 0, len(in.Services))
	add := func(c claim) {
		c.signed = in.Permissions.isSigned(c.Name)
		c.recordedHolder = held[Holder{c.Route, c.Name}]
		c.previousHolder = in.Previous != nil && in.Previous.holderByRoute[c.Route] == c.Name
		c.previousHolder = c.previousHolder || standIns[Holder{c.Route, c.Name}]
		c.granted = in.Permissions.grants(c.Name, c.Host)
		if c.source == ServiceName {
			c.publicRejection = in.Permissions.publicRejection(c.Name, c.Host)
		}
		all = append(all, &c)
	}
	for i := range in.Services {
		s := &in.Services[i]
		own, nameMatch := nameRoute(s.Name)
		if nameMatch > 0 && !s.IsTCP {
			source, rejection := in.Permissions.source(s.Name, own.Host)
			add(claim{
				Route:     own,
				Service:   s,
				source:    source,
				nameMatch: nameMatch,
				rejection: rejection,
			})
		}
		for n, r := range s.Routes {
			if nameMatch > 0 && r == own {
				continue
			}
			source, rejection := in.Permissions.source(s.Name, r.Host)
			if n >= MaxRoutesPerService && rejection == "" {
				rejection = fmt.Sprintf("its members claim %d routes, and at most %d are allowed",
					len(s.Routes), MaxRoutesPerService)
			}
			if s.IsTCP {
				rejection = tcpRejection
			}
			add(claim{
				Route:     r,
				Service:   s,
				source:    source,
				rejection: rejection,
			})
		}
	}
	slices.SortFunc(all, (*claim).compare)
	return all
}

// nameRoute returns the route that a service gets for its own name, and how well the two match: 2 for exactly, 1 if the
// name has upper-case letters, and 0 if the name is not a valid host name.
func nameRoute(service string) (fleet.Route, int) {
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

// LongestPrefixMatch returns the value in m for r, or else for the closest parent of r.
func LongestPrefixMatch[T any](m map[fleet.Route]T, r fleet.Route) (found T, ok bool) {
	for {
		if found, ok = m[r]; ok || r.Prefix == "/" {
			return found, ok
		}
		r = parent(r)
	}
}

// parent returns r without its last path segment, such as shop/a for shop/a/b. r must have a path.
func parent(r fleet.Route) fleet.Route {
	return fleet.Route{Host: r.Host, Prefix: r.Prefix[:max(1, strings.LastIndexByte(r.Prefix, '/'))]}
}
