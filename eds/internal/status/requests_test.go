package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

func TestStalledEndpointIsReportedWhileItsHealthCheckPasses(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*registry.Service)
		want   int
	}{
		"in service":        {func(*registry.Service) {}, 1},
		"out of service":    {func(s *registry.Service) { s.Endpoints[0].Served = false }, 0},
		"held by the guard": {func(s *registry.Service) { s.Endpoints[0].Held = true }, 0},
		"chosen by hashing": {func(s *registry.Service) { s.Policy = override.PolicyRingHash }, 0},
	} {
		web := service("web", endpoint("10.0.0.1:80", registry.StateHealthy, true), endpoint("10.0.0.2:80", registry.StateHealthy, true))
		tt.change(&web)
		problems := Evaluate(Input{Now: now, Snapshot: settled(web), Stalled: map[string][]loadstats.StalledEndpoint{
			"web": {{Addr: web.Endpoints[0].Addr, Requests: 12}},
		}}).Problems
		if len(problems) != tt.want || (tt.want > 0 && problems[0].Kind != string(finding.KindStalled)) {
			t.Errorf("%s: the problems are %+v", name, problems)
		}
	}
}

func TestRestingEndpointIsAProblemUnlessItMayBeOnlyBusy(t *testing.T) {
	for rest, want := range map[registry.Rest][]finding.Kind{
		{Cause: registry.RequestsHang}:                   nil,
		{Cause: registry.RequestsHang, IsRepeated: true}: {finding.KindStalled},
		{Cause: registry.RequestsFail}:                   {finding.KindFailsRequests},
	} {
		web := service("web", endpoint("10.0.0.1:80", registry.StateHealthy, true), endpoint("10.0.0.2:80", registry.StateHealthy, true))
		web.Endpoints[0].Rest = rest
		status := Evaluate(Input{Now: now, Snapshot: settled(web)})
		var kinds []finding.Kind
		for _, f := range status.Problems {
			kinds = append(kinds, finding.Kind(f.Kind))
		}
		all := slices.Concat(status.Problems, status.Notes)
		isNamed := slices.ContainsFunc(all, func(f client.Finding) bool { return strings.Contains(f.Text, "it is resting") })
		if !slices.Equal(kinds, want) || !isNamed {
			t.Errorf("with %+v, the problems are %+v and the notes %+v", rest, status.Problems, status.Notes)
		}
	}
}

func TestRestingEndpointCountsTowardsTheFailureOfItsMachine(t *testing.T) {
	web := service("web", endpoint("10.0.0.1:80", registry.StateHealthy, true),
		endpoint("10.0.0.1:81", registry.StateLying, true), endpoint("10.0.0.2:80", registry.StateHealthy, true))
	web.Endpoints[0].Rest.Cause = registry.RequestsFail
	web.Outliers = []registry.Outlier{{Addr: web.Endpoints[1].Addr}}
	var causes []string
	for _, f := range Evaluate(Input{Now: now, Snapshot: settled(web)}).Problems {
		if f.Because == "" {
			causes = append(causes, f.Symptom)
		}
	}
	want := []string{"machine 10.0.0.1: all requests to its 2 endpoints fail even though their health checks pass"}
	if !slices.Equal(causes, want) {
		t.Errorf("the causes are %q, want %q", causes, want)
	}
}

func TestOutlierThatRestsIsSaidToRest(t *testing.T) {
	web := serviceWithOutlier(registry.Outlier{})
	web.Endpoints[0].Rest.Cause = registry.RequestsFail
	problems := Evaluate(Input{Now: now, Snapshot: settled(web)}).Problems
	if len(problems) != 1 || !strings.Contains(problems[0].Text, "it is resting") {
		t.Errorf("the problems are %+v", problems)
	}
}

func TestPenalizedEndpointIsReportedOnce(t *testing.T) {
	web := serviceWithOutlier(registry.Outlier{})
	web.Endpoints[0].Penalized = true
	for _, outliers := range [][]registry.Outlier{web.Outliers, nil} {
		web.Outliers = outliers
		problems := Evaluate(Input{Now: now, Snapshot: settled(web)}).Problems
		if len(problems) != 1 || problems[0].Kind != string(finding.KindFailsRequests) {
			t.Errorf("with the outliers %v, the problems are %+v", outliers, problems)
		}
	}
}
