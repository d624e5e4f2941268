package route

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestWildcardClaimNeedsPermissionForEveryHostThatItCovers(t *testing.T) {
	for policy, isAllowed := range map[string]bool{
		`web: ["*.example.org"]`:            true,
		`web: ["*.org"]`:                    true,
		`"*": ["*"]`:                        true,
		`web: [example.org, a.example.org]`: false,
		`web: ["*.a.example.org"]`:          false,
		`web: ["*.ample.org"]`:              false,
		`other: ["*.example.org"]`:          false,
	} {
		table := startInOrder(permissions(t, policy), "web *.example.org")
		if (len(rules(table)) == 1) != isAllowed || (len(conflicts(table)) == 0) != isAllowed {
			t.Errorf("with %s, the rules are %q and the conflicts %q", policy, rules(table), conflicts(table))
		}
	}
}

func TestOverlappingWildcardHostsDoNotConflictUnlessTheyAreIdentical(t *testing.T) {
	table := startInOrder(singleMachine(), "web *.example.org", "shop shop.example.org", "eu *.eu.example.org", "late *.example.org")
	expect(t, "rules", rules(table), "*.eu.example.org -> eu", "*.example.org -> web", "shop.example.org -> shop")
	expect(t, "conflicts", conflicts(table), "*.example.org of late: web has *.example.org already")
}

func TestServiceNamedLikeAWildcardGetsNoRoute(t *testing.T) {
	if table := Resolve(Input{Services: services("*.example.org")}); len(table.Rules) != 0 {
		t.Errorf("the rules are %+v, want none", table.Rules)
	}
}

func TestWildcardsDoNotExposeAnInternalService(t *testing.T) {
	all := services("admin *.example.org", "web")
	all[0].Settings = fleet.HTTPSettings{Internal: "true"}
	table := Resolve(Input{Services: all, Operator: []Rule{
		{Route: at("*"), Source: Operator, To: []Target{{Service: "admin", Weight: 9}, {Service: "web", Weight: 1}}},
		{Route: at("*/admin"), Source: Operator, To: []Target{{Service: "admin", Weight: 1}}},
	}})
	expect(t, "rules", rules(table), "*/admin -> admin", "* -> admin", "*.example.org -> admin")
	expect(t, "public rules", rules(table.Public), "* -> web")
}
