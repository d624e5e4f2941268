package status

import (
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/outcomes"
)

func TestFailingEndpointPrecedesRouteWarnings(t *testing.T) {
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
	expectOrder(finding.KindFailsRequests, finding.KindFailing, finding.KindRouteConflict)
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

func TestCriticalCausesComeFirstAndKeepTheirEffects(t *testing.T) {
	want := []client.Finding{
		{Kind: "crash_loop", Service: "shop"}, // A warning with a critical effect.
		{Kind: "empty", Service: "shop", Because: "crash_loop shop"},
		{Kind: "stalled", Service: "api"}, // Its callers suffer, so it overtakes the next one.
		{Kind: "unanswered", Service: "api", Because: "stalled api", Dismiss: client.Subject{Kind: "unanswered"}},
		{Kind: "lying", Service: "blog"},
		{Kind: "machine", Name: "web-1"},
		{Kind: "part", Service: "wiki", Because: "machine web-1"},
		{Kind: "split", Service: "pay"},
	}
	reversed := slices.Clone(want)
	slices.Reverse(reversed)
	got := problemList[client.Finding]{reversed, func(f *client.Finding) *client.Finding { return f }}.sortByCause()
	if !slices.Equal(got, want) {
		t.Errorf("the order is %+v", got)
	}
}
