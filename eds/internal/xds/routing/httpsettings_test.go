package routing

import (
	"strings"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

func TestWeightedRouteUsesCookiesForAllServicesIfOneHasStickySessions(t *testing.T) {
	// describe returns the cookies that the routes for GET match and set, in order.
	describe := func(sticky ...string) (lines []string) {
		split := rule("shop.example", "docs", "mix")
		split.Sticky = sticky
		table, err := new(Table).Next(routed(split))
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range forwardingRoutes(read(t, table.Routes.Resources[0], new(routev3.RouteConfiguration)).GetVirtualHosts()[0]) {
			headers := r.GetMatch().GetHeaders()
			if len(headers) == 0 || !strings.Contains(headers[0].String(), "GET") {
				continue
			}
			if last := headers[len(headers)-1]; last.GetName() == "cookie" {
				line := last.GetStringMatch().GetContains() + " selects " + r.GetRoute().GetCluster()
				if len(r.GetTypedPerFilterConfig()) > 0 {
					line += " and an endpoint"
				}
				lines = append(lines, line)
			}
			for _, share := range r.GetRoute().GetWeightedClusters().GetClusters() {
				for _, h := range share.GetResponseHeadersToAdd() {
					lines = append(lines, share.GetName()+" adds "+h.GetHeader().GetKey()+": "+h.GetHeader().GetValue())
				}
			}
		}
		return lines
	}
	docs, mix := envoyconfig.SessionCookie("docs"), envoyconfig.SessionCookie("mix")
	equal(t, "cookies with one sticky service", describe("mix"),
		mix+"= selects mix and an endpoint", docs+"= selects docs", "docs adds set-cookie: "+docs+"=any; Path=/; HttpOnly")
	equal(t, "cookies with two sticky services", describe("docs", "mix"),
		docs+"= selects docs and an endpoint", mix+"= selects mix and an endpoint")
	equal(t, "cookies without a sticky service", describe())
}
