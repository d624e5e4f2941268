package routing

import (
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
)

const statusOK = 200

// WithSiteMark returns the table on which to call Next, so that Envoys with outside callers answer site checks with
// the given mark. That is t itself if the mark is unchanged.
func (t *Table) WithSiteMark(mark string) *Table {
	if mark == t.options.siteMark {
		return t
	}
	marked := &Table{options: t.options, fetchTimeout: t.fetchTimeout, services: t.services}
	marked.options.siteMark = mark
	return marked
}

func siteCheckRoute(mark string) *routev3.Route {
	return &routev3.Route{
		Match: &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: route.SiteCheckPath}},
		Action: &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{
			Status: statusOK,
			Body:   &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: mark}},
		}},
	}
}
