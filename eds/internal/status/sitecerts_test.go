package status

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
)

func TestSiteCertificatesAreNotesOrProblems(t *testing.T) {
	got := Evaluate(Input{Snapshot: settled(), SiteCerts: []sitecerts.Finding{
		{Host: "cart.example.org", Text: "has no certificate yet"},
		{Host: "shop.example.org", Text: "has expired", IsProblem: true},
	}})
	if len(got.Problems) != 1 || got.Problems[0].Name != "shop.example.org" || got.Problems[0].Kind != string(finding.KindSiteCert) {
		t.Errorf("the problems are %+v", got.Problems)
	}
	if len(got.Notes) != 1 || got.Notes[0].Name != "cart.example.org" {
		t.Errorf("the notes are %+v", got.Notes)
	}
}
