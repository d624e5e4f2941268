package api

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func sampleSites(now time.Time) []client.Site {
	down := client.SiteAddress{
		Address: netip.MustParseAddr("192.0.2.1"), Machine: "web-1", State: client.SiteDown, Reason: "refused", Since: now,
	}
	return []client.Site{
		{Host: "new.example.org", Services: []string{"new"}, State: client.SiteNotWatched, Reason: "not in DNS"},
		{Host: "shop.example.org", Services: []string{"shop"}, State: client.SiteDown, Since: now, Addresses: []client.SiteAddress{down}},
	}
}

func TestWebsitesAreListedWithTheHealthOfEachAddress(t *testing.T) {
	r := newRig(t)
	check := r.openAPIChecker()
	check(apiCall{http.StatusOK, http.MethodGet, "/sites", ""})
	check(apiCall{http.StatusBadRequest, http.MethodGet, "/sites?host=shop", ""})
	want := `{"address":"192.0.2.1","machine":"web-1","state":"down"`
	if body := r.must(http.StatusOK, http.MethodGet, "/sites", "").body; !strings.Contains(body, want) {
		t.Errorf("the sites are %s, want %s in them", body, want)
	}
}
