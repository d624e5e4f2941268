package routing

import (
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// returningCallerRoutes returns the routes that send a caller back to the service whose cookie it has, if a split route
// has a sticky service. Without them, the route would choose the service again for each request. Sticky services come
// first, so that a caller with several cookies keeps its session.
func (bld *builder) returningCallerRoutes(r route.Rule) (routes []*routev3.Route) {
	if len(r.To) == 1 || len(r.Sticky) == 0 {
		return nil
	}
	services := slices.Clone(r.Sticky)
	for _, target := range r.To {
		if !slices.Contains(r.Sticky, target.Service) {
			services = append(services, target.Service)
		}
	}
	for _, service := range services {
		hasCookie := envoyconfig.HeaderMatcher("cookie", &matcherv3.StringMatcher{
			MatchPattern: &matcherv3.StringMatcher_Contains{Contains: envoyconfig.SessionCookie(service) + "="},
		})
		r.To = []route.Target{{Service: service, Weight: 1}}
		for _, envoyRoute := range bld.routesByMethod(r) {
			envoyRoute.Match.Headers = append(envoyRoute.Match.Headers, hasCookie)
			routes = append(routes, envoyRoute)
		}
	}
	return routes
}

// makeSticky turns on sticky sessions in an Envoy route for the given services. The other services of a split then get
// a cookie that selects no endpoint. Without it, Envoy would choose a service again for each of their callers'
// requests, so every caller would eventually reach a sticky service and stay there.
func (bld *builder) makeSticky(envoyRoute *routev3.Route, services []string) {
	action := envoyRoute.GetRoute()
	if slices.Contains(services, action.GetCluster()) {
		bld.AddStickySession(&envoyRoute.TypedPerFilterConfig, action.GetCluster())
	}
	for _, share := range action.GetWeightedClusters().GetClusters() {
		if slices.Contains(services, share.GetName()) {
			bld.AddStickySession(&share.TypedPerFilterConfig, share.GetName())
		} else if len(services) > 0 {
			share.ResponseHeadersToAdd = append(share.ResponseHeadersToAdd, &corev3.HeaderValueOption{
				Header: &corev3.HeaderValue{
					Key:   "set-cookie",
					Value: envoyconfig.SessionCookie(share.GetName()) + "=any; Path=/; HttpOnly",
				},
				AppendAction: corev3.HeaderValueOption_APPEND_IF_EXISTS_OR_ADD,
			})
		}
	}
}
