package routing

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
)

func TestPublicEnvoyGetsNoRouteForABareServiceName(t *testing.T) {
	ownName := func(service string) route.Rule {
		r := rule(service, service)
		r.Source = route.ServiceName
		return r
	}
	snap := routed(ownName("db"), rule("shop/api", "api"), ownName("shop"), ownName("shop.example"))
	table, err := new(Table).Next(snap)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "routes", hosts(t, table), "db -> db", "shop/api -> api", "shop -> shop", "shop.example -> shop.example")
	equal(t, "public routes", hosts(t, table.Public()), "shop/api -> api", "shop.example -> shop.example")
	// A starting server would otherwise withhold its routes from an Envoy that still has those of the last release.
	if public, all := ServiceCount(table.Public().Hosts.Version), ServiceCount(table.Hosts.Version); public != all {
		t.Errorf("the public version counts %d rules, want all %d", public, all)
	}

	if table, err = table.Next(routed(rule("db", "db"))); err != nil {
		t.Fatal(err)
	}
	equal(t, "public routes after an operator has set the same route", hosts(t, table.Public()), "db -> db")
}
