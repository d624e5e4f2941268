package routing

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// routesRetryingOn returns a route for each group of HTTP methods that has its own retry policy. Idempotent requests are
// also retried if their response has one of the given statuses. The caller must set the routes' cluster.
func (bld *builder) routesRetryingOn(statuses []uint32) []*routev3.Route {
	routes := bld.Routes("")
	if len(statuses) == 0 {
		return routes
	}
	safe, idempotent, others := routes[0], bld.Routes("")[1], routes[1]
	idempotent.Match.Headers = []*routev3.HeaderMatcher{envoyconfig.HeaderMatcher(":method", envoyconfig.RegexMatcher("PUT|DELETE"))}
	for _, envoyRoute := range []*routev3.Route{safe, idempotent} {
		policy := envoyRoute.GetRoute().GetRetryPolicy()
		policy.RetryOn, policy.RetriableStatusCodes = policy.GetRetryOn()+",retriable-status-codes", statuses
	}
	return []*routev3.Route{safe, idempotent, others}
}
