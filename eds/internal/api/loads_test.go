package api

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const memberAddr = "127.0.0.1:8081"

func TestResponsesIncludeTheLoadThatClientsReport(t *testing.T) {
	r := newRig(t)
	zone := fleet.Locality{Region: "eu", Zone: "a"}
	host := netip.MustParseAddrPort(memberAddr)
	r.opts.Loads.Join("envoy-1", zone, netip.Addr{}, func(time.Duration) {}, time.Now()).Report([]loadstats.ServiceReport{{Name: "myservice", Targets: []loadstats.TargetCount{
		{Addr: host, Done: 10, Failed: 1, Active: 3},
		{Locality: zone, Done: 5},
	}}}, time.Now())
	check := r.openAPIChecker()
	const failing = `"failing":"10% of attempts fail"`
	const figures = `"requests_per_second":10,"failed_per_second":1,"in_flight":3`
	for path, want := range map[string]string{
		"/edsservice/myservice":        `"load":{"requests_per_second":15,"failed_per_second":1,"in_flight":3,"clients":1,"localities":[{"region":"eu","az":"a","requests_per_second":5,`,
		"/edsservice":                  `"load":{` + figures,
		"/why/myservice/" + memberAddr: `"loads":[{"node":"envoy-1","region":"eu","az":"a",` + figures,
	} {
		check(apiCall{200, "GET", path, ""})
		if got := r.must(200, "GET", path, "").body; !strings.Contains(got, want) || !strings.Contains(got, failing) {
			t.Errorf("%s lacks %s or %s: %s", path, want, failing, got)
		}
	}
}

func TestUnprintableCharactersInLoadReportNamesAreSanitized(t *testing.T) {
	r := newRig(t)
	r.opts.Loads.Join("a\u202eb", fleet.Locality{Region: "\x1b[2J", Zone: "\u202ea"}, netip.Addr{}, func(time.Duration) {}, time.Now()).Report([]loadstats.ServiceReport{{Name: "myservice", Targets: []loadstats.TargetCount{
		{Addr: netip.MustParseAddrPort(memberAddr), Done: 1},
	}}}, time.Now())
	const want = `"loads":[{"node":"a\\u{202e}b","region":"` + "\ufffd" + `[2J","az":"` + "\ufffd" + `a",`
	if got := r.must(200, "GET", "/why/myservice/"+memberAddr, "").body; !strings.Contains(got, want) {
		t.Errorf("%s has no %s", got, want)
	}
}

func TestRequestCountsCompareAHostWithTheRestOfItsService(t *testing.T) {
	r := newRig(t)
	const path = "/requests/myservice/" + memberAddr
	r.must(200, "GET", path, "") // Counting starts with the first request.
	r.opts.Loads.Join("envoy", fleet.Locality{}, netip.Addr{}, func(time.Duration) {}, time.Now()).Report([]loadstats.ServiceReport{{Name: "myservice", Targets: []loadstats.TargetCount{
		{Addr: netip.MustParseAddrPort(memberAddr), Issued: 9, Done: 5, Failed: 1, Active: 3},
		{Addr: netip.MustParseAddrPort("10.0.0.8:80"), Issued: 2, Done: 2},
	}}}, time.Now())
	const want = `"served":true,"down":false,"reported":true,"host":{"sent":9,"done":5,"failed":1,"in_flight":3},"others":{"sent":2,"done":2,"failed":0,"in_flight":0}`
	if got := r.must(200, "GET", path, "").body; !strings.Contains(got, want) {
		t.Errorf("%s has no %s", got, want)
	}
}
