package status

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

func TestVerdictUsesTheReportersOwnWordingForTheWholeFleet(t *testing.T) {
	var r Report
	r.Problems = []client.Finding{{Kind: string(finding.KindEmpty), Service: "web", Text: "a later wording, with 2 clients"}}
	r.FleetTexts = map[string]string{r.Problems[0].Text: "a later wording"}
	if got := MergeReports([]Report{r}, nil).Problems; len(got) != 1 || got[0].Text != "a later wording" {
		t.Errorf("the problems are %+v", got)
	}
}
