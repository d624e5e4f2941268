package route

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

func at(route string) fleet.Route {
	r, err := fleet.ParseRoute(route)
	if err != nil {
		panic(err)
	}
	return r
}

// services parses lines of the form "name route route" into services that have members.
func services(lines ...string) (list []Service) {
	for _, line := range slices.Sorted(slices.Values(lines)) {
		words := strings.Fields(line)
		s := Service{Name: words[0], Alive: true}
		for _, r := range words[1:] {
			s.Routes = append(s.Routes, at(r))
		}
		slices.SortFunc(s.Routes, fleet.Route.Compare)
		list = append(list, s)
	}
	return list
}

// rules returns the rules of a table that are not for a service's own name, as "route -> service".
func rules(t *Table) (list []string) {
	for _, r := range t.Rules {
		if r.Source != ServiceName {
			list = append(list, fmt.Sprintf("%s -> %s", r.Route, r.To[0].Service))
		}
	}
	return list
}

func conflicts(t *Table) (list []string) {
	for _, c := range t.Conflicts {
		list = append(list, fmt.Sprintf("%s of %s: %s", c.Route, c.Service, c.Reason))
	}
	return list
}

func expect(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestServiceGetsARouteForItsOwnName(t *testing.T) {
	table := Resolve(Input{Services: services("shop example.org/api", "Cart", "a:b", "ä")})
	var list []string
	for _, r := range table.Rules {
		list = append(list, fmt.Sprintf("%s -> %s (%s)", r.Route, r.To[0].Service, r.Source))
	}
	expect(t, "rules", list, "cart -> Cart (name)", "example.org/api -> shop (member)", "shop -> shop (name)")
}

func TestLowerCaseServiceGetsTheHostWhenNamesDifferOnlyInCase(t *testing.T) {
	for want, names := range map[string][]string{"shop": {"SHOP", "Shop", "shop"}, "SHOP": {"SHOP", "Shop"}} {
		if table := Resolve(Input{Services: services(names...)}); len(table.Rules) != 1 || table.Rules[0].To[0].Service != want {
			t.Errorf("for %q, the rules are %+v, want one, for the lower-case name or else the first", names, table.Rules)
		}
	}
}

func TestClaimingARouteHeldByAnotherServiceIsAConflict(t *testing.T) {
	first := Resolve(Input{Services: services("shop h/api")})
	for _, tc := range []struct {
		claims, rule, conflict string
	}{
		{"cart h/api", "h/api -> shop", "h/api of cart: shop has h/api already"},
		{"cart h/api/v1", "h/api/v1 -> cart,h/api -> shop", ""},
		{"cart shop/pay", "h/api -> shop", "shop/pay of cart: shop has shop already"},
		{"cart shop", "h/api -> shop", "shop of cart: shop has shop already"},
		{"cart h/apis", "h/apis -> cart,h/api -> shop", ""},
		{"cart h", "h/api -> shop,h -> cart", ""}, // The longest prefix wins.
	} {
		table := Resolve(Input{Services: services("shop h/api", tc.claims), Previous: first})
		if got := strings.Join(rules(table), ","); got != tc.rule {
			t.Errorf("%s: the rules are %s, want %s", tc.claims, got, tc.rule)
		}
		if got := strings.Join(conflicts(table), ","); got != tc.conflict {
			t.Errorf("%s: the conflicts are %s, want %s", tc.claims, got, tc.conflict)
		}
	}
}

func TestServiceThatIsDownLosesItsRouteToALiveService(t *testing.T) {
	both := services("a h", "b h")
	table := Resolve(Input{Services: both, Holders: []Holder{{at("h"), "a"}}})
	expect(t, "while a has members", rules(table), "h -> a")
	both[0].Alive = false
	table = Resolve(Input{Services: both, Previous: table, Holders: []Holder{{at("h"), "a"}}})
	expect(t, "once a has no members", rules(table), "h -> b")
	expect(t, "conflicts", conflicts(table))
	later := time.Time{}.Add(ReservedFor)
	table = Resolve(Input{Now: later, Services: both, Previous: table, Holders: []Holder{{at("h"), "a"}}})
	if list := table.UnrecordedHolders([]Holder{{at("h"), "a"}}); len(list) != 1 || list[0].Service != "b" {
		t.Errorf("the unrecorded holders are %v, want only b", list)
	}
	both[1].Alive = false
	expect(t, "once neither has members", rules(Resolve(Input{Now: later, Services: both, Previous: table})), "h -> b")
}

// Otherwise the service could take the route back at any time from the service that has held it since.
func TestServiceCannotReclaimARouteThatItReleasedToAnotherService(t *testing.T) {
	shared := []Holder{{at("h"), "a"}}
	before := Resolve(Input{Services: services("a h", "b h"), Holders: shared})
	table := Resolve(Input{Services: services("a", "b h"), Holders: shared, Previous: before})
	shared = table.UnrecordedHolders(shared)
	if len(shared) != 1 || shared[0] != (Holder{at("h"), "b"}) {
		t.Fatalf("the unrecorded holders are %v, want only b", shared)
	}
	expect(t, "once a claims it again", rules(Resolve(Input{Services: services("a h", "b h"), Holders: shared, Previous: table})), "h -> b")
}

// An earlier claim of a path remains valid when another service claims the whole host. That must not depend on the
// services' names, or on when the EDS servers recorded the claims.
func TestServiceKeepsItsPathWhenAnotherServiceClaimsTheHost(t *testing.T) {
	below, both := services("z h/x"), services("z h/x", "b h")
	table := Resolve(Input{Services: both, Previous: Resolve(Input{Services: below})})
	for what, shared := range map[string][]Holder{
		"nothing recorded": nil, "both recorded": {{at("h"), "b"}, {at("h/x"), "z"}}, "host recorded": {{at("h"), "b"}}, "path recorded": {{at("h/x"), "z"}},
	} {
		expect(t, what, rules(Resolve(Input{Services: append(both, services("zz")...), Previous: table, Holders: shared})), "h/x -> z", "h -> b")
	}
	both[1].Alive = false
	gone := Resolve(Input{Services: both, Previous: table, Holders: table.Holders})
	both[1].Alive = true
	expect(t, "once z is back", rules(Resolve(Input{Services: both, Previous: gone, Holders: table.Holders})), "h/x -> z", "h -> b")
}

func TestServiceWithASigningKeyTakesARouteFromAServiceWithoutAKey(t *testing.T) {
	rights := &Permissions{Local: true, HasKeys: func(service string) bool { return service == "signed" }}
	before := Resolve(Input{Services: services("a h"), Permissions: rights})
	table := Resolve(Input{Services: services("a h", "signed h"), Permissions: rights, Previous: before})
	expect(t, "rules", rules(table), "h -> signed")
	expect(t, "conflicts", conflicts(table), "h of a: signed has h, and a key in --service-keys")
}

// Only the holders of a service's key may serve it, so its requests must not go to other services while it is down.
func TestServiceWithASigningKeyKeepsItsHostnamesWhileItIsDown(t *testing.T) {
	in := Input{Services: services("a h", "Shop", "x shop/pay", "shop h"), Permissions: &Permissions{Local: true, HasKeys: func(s string) bool { return s == "shop" }}}
	in.Services[2].Alive = false
	table := Resolve(in)
	expect(t, "rules", rules(table), "h -> shop")
	const reason = "the host is that of service shop, which has a key in --service-keys"
	expect(t, "conflicts", conflicts(table), "h of a: shop has h, and a key in --service-keys", "shop/pay of x: "+reason, "shop of Shop: "+reason)
	in.Services = slices.Delete(in.Services, 2, 3) // The registry has forgotten shop.
	expect(t, "conflicts once shop is forgotten", conflicts(Resolve(in)), "shop/pay of x: "+reason, "shop of Shop: "+reason)
}

func TestOperatorRouteTakesPrecedenceOverServiceClaims(t *testing.T) {
	o := &override.Override{}
	rule := func(route, service string) Rule {
		return Rule{Route: at(route), To: []Target{{Service: service, Weight: 1}}, Source: Operator, Override: o}
	}
	in := Input{Services: services("a h h/x", "b h/y", "c"), Operator: []Rule{rule("h", "c")}}
	table := Resolve(in)
	expect(t, "rules", rules(table), "h -> c")
	expect(t, "conflicts", conflicts(table), "h/x of a: an operator's route leads h to c", "h/y of b: an operator's route leads h to c")
	in.Operator, in.Previous = append(in.Operator, rule("h/y", "b"), rule("h/x", "c")), table
	table = Resolve(in)
	expect(t, "rules with more operator routes", rules(table), "h/x -> c", "h/y -> b", "h -> c")
	expect(t, "conflicts with more operator routes", conflicts(table))
	in.Operator, in.Previous, in.Services = nil, table, services("0 h", "a h")
	expect(t, "rules after the operator's routes are removed", rules(Resolve(in)), "h -> a")
}

func TestServiceCannotClaimAHostnameWithoutPermission(t *testing.T) {
	policy, err := ParseHostPolicy([]byte(`{a: ["*.example.org"], "*": [free]}`))
	if err != nil {
		t.Fatal(err)
	}
	in := Input{
		Services:    services("a x.y.example.org example.org free", "b b/path free x.example.org", "key any"),
		Permissions: &Permissions{Local: true, Hosts: policy, HasKeys: func(s string) bool { return s == "key" }},
	}
	table := Resolve(in)
	expect(t, "rules", rules(table), "any -> key", "free -> a", "x.y.example.org -> a")
	const advice = " for this service; on every EDS server, add the host to that file or run `rollcall init --domain DOMAIN`"
	expect(t, "conflicts", conflicts(table), "example.org of a: --route-policy does not allow the host example.org"+advice,
		"free of b: a has free already", "x.example.org of b: --route-policy does not allow the host x.example.org"+advice)
	in.Permissions.Hosts = nil
	if n := len(Resolve(in).Rules); n != 9 {
		t.Errorf("%d rules on one machine without a policy, want 9", n)
	}
	in.Permissions.Local = false
	expect(t, "rules without a policy", rules(Resolve(in)), "any -> key")
}

func TestNumberOfRoutesAndConflictsIsLimited(t *testing.T) {
	var in Input
	for i := range MaxRoutes/MaxRoutesPerService + 1 {
		s := Service{Name: fmt.Sprintf("s%d", i), Alive: true}
		for j := range MaxRoutesPerService + 20 {
			s.Routes = append(s.Routes, fleet.Route{Host: fmt.Sprintf("h%d", i), Prefix: fmt.Sprintf("/%03d", j)})
		}
		in.Services = append(in.Services, s)
	}
	table := Resolve(in)
	if n := len(rules(table)); n != MaxRoutes || len(table.Conflicts) != MaxConflicts {
		t.Errorf("%d rules and %d conflicts, want %d and %d", n, len(table.Conflicts), MaxRoutes, MaxConflicts)
	}
}

func TestResolveReturnsThePreviousTableIfNothingChanged(t *testing.T) {
	in := Input{Now: time.Unix(1, 0), Services: services("a h", "b h")}
	in.Previous = Resolve(in)
	in.Now = time.Unix(2, 0)
	if Resolve(in) != in.Previous {
		t.Error("the same claims produced a new table, want the previous table")
	}
	in.Services = services("a h", "b h", "c")
	if r := Resolve(in).Rules; !r[0].Since.Equal(time.Unix(1, 0)) || !r[2].Since.Equal(time.Unix(2, 0)) {
		t.Errorf("the rules date from %s and %s, want the times of the first and the last Resolve", r[0].Since, r[2].Since)
	}
}

func TestHostPolicyParsesIdenticallyHoweverAnEditorSavedTheFile(t *testing.T) {
	textfiletest.Check(t, "# für alle\nno: [shop.example.org, \"*.shop.example.org\"]\n007:\n  - 1.10\n", func(file string) (*HostPolicy, error) {
		p, err := ParseHostPolicy([]byte(file))
		if err == nil && (len(p.hosts["no"]) != 2 || len(p.hosts["007"]) != 1 || p.hosts["007"][0] != "1.10") {
			t.Errorf("%q is parsed as %v, want every name and host as written", file, p.hosts)
		}
		return p, err
	})
}

func TestHostPolicyErrorsIncludeTheLineNumber(t *testing.T) {
	for file, want := range map[string]string{
		"# a: b\nshop: [shop.example.org]\na: b": `line 3: "a" must be a list of hosts, such as shop: [shop.example.org]`,
		"shop:\n- x\n- '*.*.x' # no":             `line 3: service "shop": "*.*.x" is not a host`,
		"shop:\n- x:80":                          `line 2: service "shop": "x:80" is not a host`,
		"shop: [a]\nshop: [b]":                   `line 2: "shop" is given twice, first in line 1`,
		"shop: [a":                               "line 1: the list that begins with [ needs",
		"a/b: [c]":                               `line 1: service name "a/b" contains a slash`,
		"[a]":                                    "line 1: want names with lists of hosts, such as shop: [shop.example.org]",
	} {
		if _, err := ParseHostPolicy([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("parsing %q returned %v, want %q", file, err, want)
		}
	}
}
