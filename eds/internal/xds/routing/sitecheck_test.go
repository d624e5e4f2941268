package routing

import (
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
)

// siteMarks returns the hosts that answer site checks before any route to a service, each with its mark.
func siteMarks(t *testing.T, table *Table) (list []string) {
	t.Helper()
	for _, h := range read(t, table.Routes.Resources[0], new(routev3.RouteConfiguration)).GetVirtualHosts() {
		for _, r := range h.GetRoutes() {
			if r.GetRoute() != nil {
				break
			}
			if r.GetMatch().GetPrefix() == route.SiteCheckPath {
				list = append(list, h.GetName()+" "+r.GetDirectResponse().GetBody().GetInlineString())
			}
		}
	}
	return list
}

func TestDomainVerificationTokenIsServedOnlyOnPublicHostsWithoutWildcards(t *testing.T) {
	snap := routed(rule("*.test", "a"), rule("a", "a"), rule("a.test", "a"), rule("b.test/api", "b"))
	table := New(Options{})
	for _, mark := range []string{"1", "2"} {
		var err error
		if table, err = table.WithSiteMark(mark).Next(snap); err != nil {
			t.Fatal(err)
		}
		equal(t, "the marks for internal callers", siteMarks(t, table))
		equal(t, "the marks for outside callers", siteMarks(t, table.Public()), "a.test "+mark, "b.test "+mark)
		filtered := table.Filter(func(service string) bool { return service == "b" })
		equal(t, "the marks under a policy", siteMarks(t, filtered.Public()), "b.test "+mark)
		if same, _ := table.WithSiteMark(mark).Next(snap); same != table {
			t.Error("the table was built again although nothing has changed")
		}
	}
}
