package routing

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
)

// redirectCaching makes browsers forget a mistaken redirect after an hour. By default they keep a 308 indefinitely.
const redirectCaching = "max-age=3600"

// redirectRoute returns the route that sends a rule's requests to its canonical host, with the same method, path and
// query. ACME challenges and site checks have routes before it (see buildPublicVariant), so they are not redirected.
func redirectRoute(r route.Rule) *routev3.Route {
	redirect := &routev3.Route{
		Match: &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: "/"}},
		Action: &routev3.Route_Redirect{Redirect: &routev3.RedirectAction{
			HostRedirect: r.Settings.CanonicalHost,
			ResponseCode: routev3.RedirectAction_PERMANENT_REDIRECT,
		}},
	}
	restrictToPrefix(redirect, r.Prefix)
	setResponseHeaders(redirect, r.Settings)
	replaceResponseHeader(redirect, "cache-control", redirectCaching)
	return redirect
}
