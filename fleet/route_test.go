package fleet_test

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestParseRouteReturnsTheCanonicalForm(t *testing.T) {
	for s, want := range map[string]fleet.Route{
		"shop":                  {Host: "shop", Prefix: "/"},
		"shop/":                 {Host: "shop", Prefix: "/"},
		"Shop.Example.ORG/Api/": {Host: "shop.example.org", Prefix: "/Api"},
		"10.0.0.1/a/b;v=1/@":    {Host: "10.0.0.1", Prefix: "/a/b;v=1/@"},
		"my_host/...":           {Host: "my_host", Prefix: "/..."},
	} {
		r, err := fleet.ParseRoute(s)
		if err != nil || r != want {
			t.Errorf("ParseRoute(%q) = %+v, %v; want %+v", s, r, err, want)
		}
		if again, err := fleet.ParseRoute(r.String()); err != nil || again != r {
			t.Errorf("%q is parsed back as %+v, %v; want the same route", r, again, err)
		}
	}
}

func TestParseRouteRejectsInvalidHostsAndPaths(t *testing.T) {
	for s, want := range map[string]string{
		"":                       "not a host name",
		"/api":                   "not a host name",
		"shop:80":                "no port",
		"[::1]":                  "not a host name",
		"a.*.example.org":        "not a host name",
		"\u212a":                 "not a host name", // The lower case of the Kelvin sign is k.
		"a..b":                   "not a host name",
		"shop//":                 `path "//"`,
		"shop//a":                `path "//a"`,
		"shop/a/../b":            `path "/a/../b"`,
		"shop/a?b":               `path "/a?b"`,
		"shop/a#b":               `path "/a#b"`,
		"shop/%61":               "without escapes",
		"shop/a b":               `path "/a b"`,
		strings.Repeat("a", 301): "301 bytes long, at most 300",
	} {
		if r, err := fleet.ParseRoute(s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseRoute(%q) = %+v, %v; want an error with %q", s, r, err, want)
		}
	}
}

func TestEncodeRejectsDuplicateInvalidOrTooManyRoutes(t *testing.T) {
	for want, routes := range map[string][]fleet.Route{
		"occurs twice":    {{Host: "a", Prefix: "/"}, {Host: "a", Prefix: "/"}},
		"canonical form":  {{Host: "A", Prefix: "/"}},
		"at most 32":      make([]fleet.Route, 33),
		"not a host name": {{}},
		`want "a"`:        {{Host: "a"}},
		`path "/b//"`:     {{Host: "a", Prefix: "/b//"}},
	} {
		m := minimalMember()
		m.Routes = routes
		if _, err := fleet.Encode(m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want an error with %q", routes, err, want)
		}
	}
}

func TestDecodeRejectsInvalidRoutesAndProtocols(t *testing.T) {
	const meta = `{"v":1,"r":"upstream","t":1753000000123,"s":"payments","a":"10.1.2.3:8080",`
	for field, want := range map[string]string{
		`"u":["A"]`:     "canonical form",
		`"u":["a/"]`:    "canonical form",
		`"u":["a","a"]`: "occurs twice",
		`"u":["a:1"]`:   "not a host name",
		`"u":[` + strings.Repeat(`"a",`, 32) + `"a"]`: "33 routes",
		`"b":"h3"`: "want h2",
	} {
		if _, err := fleet.Decode([]byte(meta + field + "}")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error with %q", field, err, want)
		}
	}
}
