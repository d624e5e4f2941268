package status

import (
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/outcomes"
)

func TestFailingEndpointPrecedesRouteWarningsOnlyIfCallersSuffer(t *testing.T) {
	in := inputWithFailingCallers(1)
	in.FailingPaths = loadstats.FailingPaths{"web0": {in.Snapshot.Services[0].Endpoints[0].Addr: {Nodes: []string{"edge"}}}}
	expectOrder := func(want ...finding.Kind) {
		t.Helper()
		report := ReportOf(in)
		report.Problems = append(report.Problems, client.Finding{Kind: string(finding.KindRouteConflict), Service: "wiki"})
		var got []finding.Kind
		for _, p := range MergeReports([]Report{report}, nil).Problems {
			got = append(got, finding.Kind(p.Kind))
		}
		if !slices.Equal(got, want) {
			t.Errorf("the order is %v, want %v", got, want)
		}
	}
	expectOrder(finding.KindFailsRequests, finding.KindFailing, finding.KindRouteConflict)
	in.Outcomes = outcomes.Verdict{}
	expectOrder(finding.KindRouteConflict, finding.KindFailsRequests, finding.KindFailing)
}

func TestFailingCallersAreAnEffectOfTheirStoppedSite(t *testing.T) {
	in := inputWithFailingCallers(1)
	site := siteSince("a.test", client.SiteDown, now)
	site.Services = []string{"web0"}
	site.IsStopped = true
	in.Sites = append(in.Sites, site)
	problems := MergeReports([]Report{ReportOf(in)}, nil).Problems
	if len(problems) != 2 || problems[1].Because != "site_down web0 a.test" {
		t.Errorf("the problems are %+v", problems)
	}
}
