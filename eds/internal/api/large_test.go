//go:build !race || long

package api

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestAuditPageSizeIsLimitedInBytes(t *testing.T) {
	r := newRig(t)
	list := override.Override{Service: "myservice", Mode: override.Pin}
	tags := make(map[string]string) // Long tags make the list large with few endpoints.
	for i := range 10 {
		tags[fmt.Sprint("notes-", i)] = strings.Repeat("x", 200)
	}
	for port := range 250 {
		list.Endpoints = append(list.Endpoints, override.Endpoint{
			Addr: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), uint16(1+port)), Weight: 1, Health: fleet.Healthy, Tags: tags})
	}
	const lists = 6 // Each list is in the audit log twice: as the new override, and as the previous override.
	for range lists {
		if _, _, err := r.store.Edit(override.Edit{Key: list.Key, Change: func(override.Override, bool) (override.Override, error) { return list, nil }}); err != nil {
			t.Fatal(err)
		}
	}
	pages := r.auditPages("?limit=1000")
	if len(pages) != 2 || len(pages[0].Audit)+len(pages[1].Audit) != lists {
		t.Fatalf("%d lists are returned in %d pages, want all of them in 2 pages", lists, len(pages))
	}
	first := pages[0]
	if one := first.bytes / len(first.Audit); first.bytes < maxAuditPageBytes || first.bytes > maxAuditPageBytes+2*one {
		t.Errorf("the first page has %d bytes in entries of %d, want it to end just past the size limit", first.bytes, one)
	}
}

func TestPaginationReturnsEveryServiceOnce(t *testing.T) {
	r := newRig(t)
	r.registry.members = tenThousandMembers()
	for _, name := range []string{"refused & odd?", "service-0500+"} {
		m := quarantined()
		m.Service = name
		r.registry.members = append(r.registry.members, m)
	}
	slices.SortFunc(r.registry.members, fleet.CompareIDs)
	r.registry.stale = r.registry.Snapshot()
	all, next := r.services("/edsservice")
	if len(all) != 1002 || next != "" {
		t.Fatalf("without a limit, got %d services and the next link %q, want 1002 and no link", len(all), next)
	}
	var names []string
	pages := 0
	for path := "/edsservice?limit=995"; path != ""; pages++ {
		var page map[string]struct{ Hosts []any }
		page, path = r.services(path)
		hosts := 0
		for _, s := range page {
			hosts += len(s.Hosts)
		}
		if hosts > 1004 {
			t.Errorf("a page has %d hosts, want at most 1004", hosts)
		}
		names = append(names, slices.Sorted(maps.Keys(page))...)
	}
	if !slices.Equal(names, slices.Sorted(maps.Keys(all))) || pages != 10 {
		t.Errorf("%d pages have %d services, want 10 pages with every service in order", pages, len(names))
	}
	for _, path := range []string{"/edsservice?limit=0", "/edsservice?limit=x", "/edsservice?limit=10001", "/edsservice?page=1"} {
		r.must(400, "GET", path, "")
	}
}
