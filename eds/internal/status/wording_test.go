package status

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestSemicolonInAQuotedReasonDoesNotEndTheSymptom(t *testing.T) {
	const reason = "429; try again later"
	problems := Evaluate(Input{Now: now, Snapshot: settled(), NotifyError: reason}).Problems
	if len(problems) != 1 || problems[0].Symptom != "notifications cannot be sent: "+reason || problems[0].Advice != "" {
		t.Errorf("the problems are %+v", problems)
	}
}

func TestAnotherServersOutageHasItsSubscribersOnlyInTheText(t *testing.T) {
	snap := settled(service("shop", endpoint("10.0.0.1:80", registry.StateLeft, false)))
	local := ReportOf(Input{Now: now, Server: client.Server{ID: "1"}, Snapshot: snap})
	peer := ReportOf(Input{
		Now: now, Server: client.Server{ID: "2"}, Snapshot: snap, Envoys: []ledger.Envoy{envoySubscribedTo("edge", "shop")},
	})
	problems := MergeReports([]Report{local, sendReport(t, peer)}, nil).Problems
	if len(problems) != 1 {
		t.Fatalf("the problems are %+v", problems)
	}
	p := problems[0]
	if p.Symptom != "shop: 0 of 1 endpoint in service" || p.Advice == "" || p.Text != p.Symptom+"; Envoys ask for it; "+p.Advice {
		t.Errorf("the text is %q, the symptom %q, and the advice %q", p.Text, p.Symptom, p.Advice)
	}
}

// A 0.10.0 server sends neither a symptom nor advice.
func TestFindingWithOnlyATextKeepsItWholeAsItsSymptom(t *testing.T) {
	const text = "DNS sends callers of a.test to 192.0.2.1, but it refuses connections; check its Envoy"
	problems := MergeReports([]Report{reportFrom("1", newFinding(finding.KindAddressDown, "", "192.0.2.1", text))}, nil).Problems
	if len(problems) != 1 || problems[0].Text != text || problems[0].Symptom != text || problems[0].Advice != "" {
		t.Errorf("the problems are %+v", problems)
	}
}
