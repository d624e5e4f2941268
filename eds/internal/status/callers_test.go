package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/outcomes"
)

func symptomSince(since time.Time) outcomes.Symptom {
	return outcomes.Symptom{Since: since, Requests: 60, Affected: 57, Envoys: []string{"a", "b", "c", "d"}}
}

// inputWithFailingCallers has services web0, web1 and so on, whose callers get errors and whose attempts fail.
func inputWithFailingCallers(services int) Input {
	in := Input{Now: now, MaxFailureRatio: DefaultMaxFailed, Traffic: make(map[string]loadstats.Traffic)}
	var list []registry.Service
	for i := range services {
		name := fmt.Sprint("web", i)
		list = append(list, service(name, endpoint("10.0.0.1:80", registry.StateHealthy, true)))
		in.Traffic[name] = loadstats.Traffic{Requests: loadstats.Requests{Done: 60, Failed: 60}}
		in.Outcomes.Outages = append(in.Outcomes.Outages, outcomes.Outage{Service: name, Failing: symptomSince(now)})
	}
	in.Snapshot = settled(list...)
	return in
}

func TestFailingCallersAreOneProblemWithTheirOwnCount(t *testing.T) {
	const want = "57 of 60 requests got a 5xx response in the last minute, at Envoys a, b, c and others; " +
		"look for `request failed` in Envoy's log, and read the application's log"
	withoutReports := inputWithFailingCallers(1)
	withoutReports.Outcomes = outcomes.Verdict{}
	for name, servers := range map[string][2]Input{
		"both servers get reports": {inputWithFailingCallers(1), inputWithFailingCallers(1)},
		"only the other does":      {withoutReports, inputWithFailingCallers(1)},
		"their lists are cut":      {inputWithFailingCallers(maxListedPerKind + 2), inputWithFailingCallers(maxListedPerKind + 2)},
	} {
		problems := MergeReports([]Report{ReportOf(servers[0]), ReportOf(servers[1])}, nil).Problems
		if len(problems) != len(servers[0].Snapshot.Services) {
			t.Errorf("%s: the problems are %+v", name, problems)
		}
		for _, p := range problems {
			if p.Text != p.Service+": "+want {
				t.Errorf("%s: a problem says %q", name, p.Text)
			}
		}
	}
}

func TestLastingErrorsGiveTheirPeriodAndPointToTheLogs(t *testing.T) {
	in := inputWithFailingCallers(1)
	in.Outcomes.Outages[0].Failing.Minutes = 9
	const want = "web0: 57 of 60 requests got a 5xx response in the last 9 minutes; " +
		"look for `request failed` in Envoy's log, and read the application's log"
	if problems := Evaluate(in).Problems; len(problems) != 1 || problems[0].Text != want {
		t.Errorf("the problems are %+v", problems)
	}
}

func TestDismissalOfErrorsOrAHangCoversOnlyItsOccurrence(t *testing.T) {
	in := inputWithFailingCallers(1)
	outage := &in.Outcomes.Outages[0]
	outage.Unanswered = symptomSince(now)
	for _, kind := range []string{"failing", "unanswered"} {
		covering, found := Dismiss([]Report{ReportOf(in)}, dismissal.Dismissal{Kind: kind, Service: "web0", Through: now})
		if len(found) != 1 {
			t.Fatalf("dismissing %s finds %+v", kind, found)
		}
		in.Dismissed = append(in.Dismissed, covering...)
	}
	if own, merged := Evaluate(in).Problems, MergeReports([]Report{ReportOf(in)}, nil).Problems; len(own)+len(merged) > 0 {
		t.Errorf("after the dismissals, the problems are %+v and %+v", own, merged)
	}
	outage.Failing = symptomSince(now.Add(time.Hour))
	outage.Unanswered = outage.Failing
	if problems := Evaluate(in).Problems; len(problems) != 2 {
		t.Errorf("the next time, the problems are %+v", problems)
	}
}

func TestAStoppedServiceWithCallersIsAProblemUntilItIsRetired(t *testing.T) {
	in := inputWithFailingCallers(1)
	in.Traffic = nil
	in.Snapshot = settled(registry.Service{Name: "web0", Last: endpoint("10.0.0.1:80", registry.StateLeft, false), OutSince: now})
	if problems := Evaluate(in).Problems; len(problems) != 1 || problems[0].Then != "" || problems[0].IfIntended != "rollcall retire web0" {
		t.Fatalf("the problems are %+v", problems)
	}
	in.Dismissed = dismissal.Set{{Kind: "empty", Service: "web0", Through: now}}
	in.Outcomes.Outages[0].Failing = symptomSince(now.Add(time.Minute))
	if problems := MergeReports([]Report{ReportOf(in)}, nil).Problems; len(problems) > 0 {
		t.Errorf("after retiring it, the problems are %+v", problems)
	}
}

func TestAnEndpointThatFailsOnlyACrawlerIsANote(t *testing.T) {
	web := service("web", endpoint("10.0.0.1:80", registry.StateHealthy, true))
	in := Input{
		Now:          now,
		Snapshot:     settled(web),
		FailingPaths: loadstats.FailingPaths{"web": {web.Endpoints[0].Addr: {Nodes: []string{"edge"}}}},
	}
	if problems := Evaluate(in).Problems; len(problems) != 1 {
		t.Errorf("without reports, the problems are %+v", problems)
	}
	in.Outcomes.TooQuiet = map[string]bool{"web": true}
	if s := Evaluate(in); len(s.Problems) > 0 || len(s.Notes) != 1 || !strings.Contains(s.Notes[0].Text, "Envoy edge") {
		t.Errorf("the problems are %+v, and the notes %+v", s.Problems, s.Notes)
	}
	in.Traffic = map[string]loadstats.Traffic{"web": {Requests: loadstats.Requests{Done: 30, Failed: 30}}}
	if problems := Evaluate(in).Problems; len(problems) != 1 {
		t.Errorf("with a busy client that reports no outcomes, the problems are %+v", problems)
	}
}

func TestErrorsOfAnOutageThatHasJustEndedMayAlreadyBeOver(t *testing.T) {
	in := inputWithFailingCallers(1)
	in.Outcomes.Outages[0].Failing.Since = in.Now.Add(-time.Minute)
	for _, e := range in.Snapshot.Services[0].Endpoints {
		e.Since = in.Now.Add(-5 * time.Second)
	}
	const want = "its endpoints returned 5s ago, so this may already be over; if not, look for `request failed` in " +
		"Envoy's log, and read the application's log"
	if problems := Evaluate(in).Problems; len(problems) != 1 || problems[0].Advice != want {
		t.Errorf("the problems are %+v", problems)
	}
}
