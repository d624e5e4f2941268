package api

import (
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestEndpointIsReportedAsFailingIfEnoughRequestsFailOrHang(t *testing.T) {
	now, addr := time.Now(), netip.MustParseAddrPort(memberAddr)
	attempts := func(all, failed float64) fleetAcks {
		load := loadstats.Load{Requests: all, Failed: failed}
		return fleetAcks{load: loadstats.Loads{}.With(1, load, maps.All(map[netip.AddrPort]loadstats.Load{addr: load}))}
	}
	stalled := fleetAcks{stalled: []netip.AddrPort{addr}}
	const fromOneEnvoy = "all requests from at least one Envoy fail"
	for name, tt := range map[string]struct {
		service            registry.Service
		acks               fleetAcks
		isPenalized, isOut bool
		rest               registry.RestCause
		want               string
	}{
		"10% fail":         {acks: attempts(5, 0.5), want: "10% of attempts fail"},
		"9% fail":          {acks: attempts(100, 9)},
		"too few attempts": {acks: attempts(1, 1)},
		"out of service":   {acks: attempts(9, 9), isOut: true},
		"a held restart":   {acks: attempts(9, 3), service: registry.Service{HoldEndedAt: now}},
		"a penalty":        {isPenalized: true, want: "most requests to it fail"},
		"a failing path":   {acks: fleetAcks{failingPaths: map[netip.AddrPort]loadstats.FailingPath{addr: {}}}, want: fromOneEnvoy},
		"an outlier":       {service: registry.Service{Outliers: []registry.Outlier{{Addr: addr}}}, want: fromOneEnvoy},
		"a stall":          {acks: stalled, want: "requests to it do not finish"},
		"a rest":           {rest: registry.RequestsFail, isPenalized: true, want: "it is resting, because all requests to it fail"},
	} {
		ep := registrytest.Endpoint(memberAddr)
		ep.Rest.Cause = tt.rest
		ep.Penalized, ep.Served = tt.isPenalized, !tt.isOut
		if got := describeFailing(now, &tt.service, ep, tt.acks); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
		if got := describeFailing(now, &tt.service, registrytest.Endpoint("10.0.0.9:80"), tt.acks); got != "" {
			t.Errorf("%s: another endpoint is failing: %s", name, got)
		}
	}
}
