package status

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

func TestPermanentDismissalCoversOnlyWhatWasReported(t *testing.T) {
	var r Report
	r.Problems = []client.Finding{dismissible(finding.KindUnanswered, client.Finding{Service: "polls", Since: now})}
	stored, _ := Dismiss([]Report{r}, dismissal.Dismissal{Kind: "unanswered", Through: dismissal.Forever()})
	nextYear := now.AddDate(1, 0, 0)
	set := dismissal.Set(stored)
	if !set.Covers("unanswered", "polls", "", nextYear) || set.Covers("unanswered", "shop", "", nextYear) {
		t.Errorf("the dismissals are %+v, want a permanent one for polls only", set)
	}
}
