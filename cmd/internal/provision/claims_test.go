package provision

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestInitRefusesToTakeAwayAWorkingRoute(t *testing.T) {
	m := afterInit(t, Request{}, emptyMachine())
	m.unrestrictedRoutes = []client.Route{{Host: "shop.example.org", Prefix: "/api", Service: "shop"}}
	for _, c := range []struct {
		request   Request
		isRefused bool
	}{
		{Request{}, false},
		{Request{IP: private}, true},
		{Request{Domains: []string{"ample.org"}}, true},
		{Request{Domains: []string{"example.org"}}, false},
		{Request{IP: private, Domains: []string{"example.net", "shop.example.org"}}, false},
	} {
		_, err := decide(c.request, m)
		namesRoute := err != nil && strings.Contains(err.Error(), "shop.example.org/api of the service shop")
		if namesRoute != c.isRefused || (err != nil) != c.isRefused {
			t.Errorf("%+v: the error is %v, want a refusal: %v", c.request, err, c.isRefused)
		}
	}
}

func TestInitListsAPathBeforeTheRouteThatWouldDisplaceIt(t *testing.T) {
	m := afterInit(t, Request{}, emptyMachine())
	m.unrestrictedRoutes = []client.Route{
		{Host: "shop.example.org", Service: "shop"},
		{Host: "shop.example.org", Prefix: "/api", Service: "api"},
	}
	_, err := decide(Request{IP: private}, m)
	if err == nil {
		t.Fatal("init takes away both routes")
	}
	before, _, _ := strings.Cut(err.Error(), "of the service shop")
	if !strings.Contains(before, "of the service api") {
		t.Errorf("the error does not list /api first: %v", err)
	}
}
