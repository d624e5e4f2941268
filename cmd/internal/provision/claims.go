package provision

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
)

// unrestrictedSource is the source of a route whose claim needed no permission. Only a fleet on loopback without a route
// policy has such routes.
const unrestrictedSource = "member"

// unrestrictedRoutes returns the routes that a move away from loopback, or the first domain, may take away. It returns
// nothing if the EDS server does not answer, because init must be able to start it.
func unrestrictedRoutes(ctx context.Context, api *client.Client) []client.Route {
	routes, _ := api.Routes(ctx)
	return slices.DeleteFunc(routes.Value.Routes, func(r client.Route) bool { return r.Source != unrestrictedSource })
}

// checkRoutesSurvive returns an error if the request would take away a route that works now.
func checkRoutesSurvive(request Request, m machine) error {
	if !m.isMovingTo(request.IP) && len(request.Domains) == 0 {
		return nil
	}
	// An operator's route displaces the claims below its path, so the longest paths must be set first.
	longestFirst := func(a, b client.Route) int { return cmp.Compare(len(b.Prefix), len(a.Prefix)) }
	var lost []string
	for _, r := range slices.SortedStableFunc(slices.Values(m.unrestrictedRoutes), longestFirst) {
		covers := func(domain string) bool { return r.Host == domain || strings.HasSuffix(r.Host, "."+domain) }
		if !slices.ContainsFunc(request.Domains, covers) {
			lost = append(lost, client.Printable(fmt.Sprintf("%s of the service %s", r, r.Service)))
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return fmt.Errorf("these routes would stop working, because a service then needs permission to claim a host:%s\n"+
		"Keep them with `rollcall route set ROUTE SERVICE`, in this order, or add their public domains with --domain",
		indent(lost))
}
