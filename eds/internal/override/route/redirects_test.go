package route

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func redirects(t *Table) (list []string) {
	for _, r := range t.Rules {
		if r.Settings.CanonicalHost != "" {
			list = append(list, r.Route.String()+" to "+r.Settings.CanonicalHost)
		}
	}
	return list
}

func siteService(name, canonicalHost string, routes ...string) Service {
	s := Service{Name: name, Alive: true, Settings: fleet.HTTPSettings{CanonicalHost: canonicalHost}}
	for _, route := range routes {
		s.Routes = append(s.Routes, at(route))
	}
	slices.SortFunc(s.Routes, fleet.Route.Compare)
	return s
}

func TestRedirectToTheCanonicalHostRequiresBothHostsToBelongToOneService(t *testing.T) {
	admin := siteService("admin", "admin.example.org", "admin.example.org", "old-admin.example.org")
	admin.Settings.Internal = "true"
	table := Resolve(Input{Services: []Service{
		admin,
		siteService("blog", "example.org", "blog.example.org"), // The canonical host leads to another service.
		siteService("docs", "dcos.example.org", "docs.example.org"),
		siteService("shop", "example.org", "example.org", "www.example.org", "example.net/cart", "*.example.com", "store", "192.0.2.1"),
	}})
	expect(t, "redirects", redirects(table), "www.example.org to example.org")
	var explained []string
	for _, r := range table.Rules {
		if r.RedirectRejection != "" {
			explained = append(explained, r.Route.String())
		}
	}
	expect(t, "notes", explained, "blog.example.org", "docs.example.org", "example.net/cart")
}

func TestRouteGeneratedFromTheServiceNameIgnoresHeaderAndCompressionSettings(t *testing.T) {
	shop := siteService("shop.example.org", "example.org", "example.org")
	shop.Settings.Headers, shop.Settings.Compress, shop.Settings.Sticky = "Server:", "true", "true"
	rules := Resolve(Input{Services: []Service{shop}}).Rules
	site, ownName := rules[0].Settings, rules[1].Settings
	if site.Headers == "" || site.Compress == "" || ownName != (fleet.HTTPSettings{Sticky: "true"}) {
		t.Errorf("the rules are %+v, want headers and compression only on the site's route", rules)
	}
}

func TestRedirectsNeverLoop(t *testing.T) {
	hosts := []string{"a.example", "b.example", "c.example"}
	names := []string{"one", "three", "two"}
	rapid.Check(t, func(t *rapid.T) {
		var in Input
		for _, name := range names {
			s := siteService(name, rapid.SampledFrom(append(hosts, "")).Draw(t, "canonical host"))
			s.Settings.Internal = rapid.SampledFrom([]string{"", "", "true"}).Draw(t, "internal")
			in.Services = append(in.Services, s)
		}
		for _, host := range hosts {
			for _, prefix := range []string{"/", "/x", "/x/y"} {
				r := Rule{Host: host, Prefix: prefix, Source: Operator}
				for _, name := range names {
					if weight := rapid.Uint32Range(0, 2).Draw(t, "weight"); weight > 0 {
						r.To = append(r.To, Target{Service: name, Weight: weight})
					}
				}
				if len(r.To) > 0 {
					in.Operator = append(in.Operator, r)
				}
			}
		}
		all := Resolve(in)
		for _, table := range []*Table{all, cmp.Or(all.Public, all)} {
			for _, start := range table.Rules {
				visited := make(map[string]bool)
				for host := start.Host; host != ""; {
					i := slices.IndexFunc(table.Rules, func(r Rule) bool {
						return r.Host == host && strings.HasPrefix(start.Prefix, r.Prefix)
					})
					if i < 0 || visited[host] {
						t.Fatalf("%s ends in a loop or without a route at %s: %q", start.Route, host, redirects(table))
					}
					visited[host] = true
					host = table.Rules[i].Settings.CanonicalHost
				}
			}
		}
	})
}
