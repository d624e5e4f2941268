package routing

import (
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
)

// stripPrefix returns routes that remove the rule's prefix from the path, if its settings ask for that. Each route is
// needed twice, because a single rewrite would turn /docs/x into //x, or /docs into an empty path. A regular expression
// could do both, but Envoy rejects long ones.
func stripPrefix(routes []*routev3.Route, r route.Rule) []*routev3.Route {
	if !r.Settings.StripsPrefix() || r.Prefix == "/" {
		return routes
	}
	var below []*routev3.Route
	for _, exact := range routes {
		exact.GetRoute().PrefixRewrite = "/"
		exact.RequestHeadersToAdd = append(exact.RequestHeadersToAdd, &corev3.HeaderValueOption{
			Header:       &corev3.HeaderValue{Key: "x-forwarded-prefix", Value: r.Prefix},
			AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
		})
		withSlash := proto.CloneOf(exact)
		withSlash.Match.PathSpecifier = &routev3.RouteMatch_Prefix{Prefix: r.Prefix + "/"}
		below = append(below, withSlash)
	}
	return append(below, routes...)
}
