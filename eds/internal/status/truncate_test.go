package status

import (
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestSummaryOfOneOmittedProblemIsSingular(t *testing.T) {
	for omitted, want := range map[int]string{
		1: "1 more problem of the kind site_down is not listed",
		2: "2 more sites are down",
	} {
		problems := slices.Repeat([]client.Finding{{Kind: "site_down", Name: "a.test"}}, maxListedPerKind+omitted)
		listed, _ := truncateProblems(problems)
		summary := listed[len(listed)-1]
		if summary.Text != want {
			t.Errorf("the summary is %q, want %q", summary.Text, want)
		}
		if !countsOmittedProblems(summary) {
			t.Errorf("other servers would raise an alert for the summary %q", summary.Text)
		}
	}
}
