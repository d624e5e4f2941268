package fleet

import (
	"fmt"
	"slices"
	"strings"
)

// catchAllHost is the host of a route for the requests that match no other host. Only operators can set such a route.
const catchAllHost = "*"

// isRouteHost reports whether s is a host name, a wildcard such as *.example.org, or catchAllHost.
func isRouteHost(s string) bool { return s == catchAllHost || IsHostName(strings.TrimPrefix(s, "*.")) }

// hasWildcard reports whether a route, as formatted by [Route.String], matches more than one host.
func hasWildcard(route string) bool { return strings.HasPrefix(route, "*") }

// setRoutes stores routes in w. Wildcards have a field of their own, because 0.10.0 and stored registrations
// have them there.
func (w *wireMember) setRoutes(routes []Route) {
	for _, r := range routes {
		if text := r.String(); hasWildcard(text) {
			w.Wildcards = append(w.Wildcards, text)
		} else {
			w.Routes = append(w.Routes, text)
		}
	}
}

// routes returns the routes in w, with the wildcards last. Each must be in the field that setRoutes would choose,
// because signatures are verified by encoding the member again.
func (w *wireMember) routes() ([]Route, error) {
	all := slices.Concat(w.Routes, w.Wildcards)
	for i, route := range all {
		if hasWildcard(route) != (i >= len(w.Routes)) {
			return nil, fmt.Errorf("route %q is in the wrong field: want wildcards in uw, and other routes in u", route)
		}
	}
	return parseRoutes(all)
}
