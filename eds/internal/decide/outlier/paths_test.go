package outlier

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestRequestFailuresAreReportedOnlyIfTheyPersistAtAHealthyEndpoint(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	ago := func(seconds time.Duration) time.Time { return now.Add(-seconds * time.Second) }
	for name, tt := range map[string]struct {
		since, last time.Duration // In seconds before now.
		change      func(*registry.Service)
		want        bool
	}{
		"the failures continue":        {20, 5, nil, true},
		"the failures have just begun": {6, 0, nil, false},
		"the failures were one burst":  {20, 19, nil, false},
		"the failures have stopped":    {60, 40, nil, false},
		"the endpoint is down":         {20, 5, func(s *registry.Service) { s.Endpoints[0].State = registry.StateSilent }, false},
		"the endpoint has restarted":   {30, 15, func(s *registry.Service) { s.Endpoints[0].Since = ago(15) }, false},
		"the endpoint is ejected": {600, 590, func(s *registry.Service) {
			s.Outliers = []registry.Outlier{{Addr: s.Endpoints[0].Addr, Ejected: true}}
		}, true},
	} {
		web := registrytest.Service("web", "10.0.0.1:80")
		web.Endpoints[0].Since = ago(3600)
		if tt.change != nil {
			tt.change(&web)
		}
		run := loadstats.FailureRun{Since: ago(tt.since), Last: ago(tt.last),
			Endpoint: web.Endpoints[0].Addr}
		if got := isReportable(run, &web, now); got != tt.want {
			t.Errorf("%s: reported is %t", name, got)
		}
	}
}

func TestFailuresReportedByAPeerServerAreCombinedWithLocalSuccesses(t *testing.T) {
	addr := netip.MustParseAddrPort("10.0.0.1:80")
	failing := []loadstats.FailingClient{{Service: "web", Endpoint: addr, Node: "edge-2"}}
	d := New(Options{
		Counts: emptySums(),
		Reports: func(about loadstats.EndpointSet) map[string][]loadstats.Evidence {
			if !slices.Contains(about["web"], addr) {
				return nil
			}
			return map[string][]loadstats.Evidence{"web": {{Endpoint: addr, Succeeding: []loadstats.Observer{{}}}}}
		},
		Snapshot: func() *registry.Snapshot { return &registry.Snapshot{} },
		Machines: func() []netip.Addr { return nil },
		QueryPeers: func(context.Context, loadstats.Query) ([]loadstats.ServerEvidence, bool) {
			return []loadstats.ServerEvidence{{FailingClients: failing}}, true
		},
	})
	now := time.Unix(1_000_000, 0)
	d.update(t.Context(), now)
	d.update(t.Context(), now.Add(time.Second))
	if path := d.FailingPaths()["web"][addr]; !slices.Equal(path.Nodes, []string{"edge-2"}) || !path.OthersSucceed {
		t.Errorf("the path is %+v", path)
	}
	failing = nil
	d.update(t.Context(), now.Add(2*time.Second))
	if paths := d.FailingPaths(); len(paths) > 0 {
		t.Errorf("after the recovery the paths are %+v", paths)
	}
}
