package provision

import (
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
	var lost []string
	for _, r := range m.unrestrictedRoutes {
		covers := func(domain string) bool { return r.Host == domain || strings.HasSuffix(r.Host, "."+domain) }
		if !slices.ContainsFunc(request.Domains, covers) {
			lost = append(lost, client.Printable(fmt.Sprintf("%s of the service %s", r, r.Service)))
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return fmt.Errorf("these routes would stop working, because a service then needs permission to claim a host:%s\n"+
		"Keep each with `rollcall route set ROUTE SERVICE`, or add its public domain with --domain", indent(lost))
}
