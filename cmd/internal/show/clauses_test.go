package show

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestEffectLosesOnlyWholeClausesThatItsCauseHas(t *testing.T) {
	about := func(text string) client.Seen { return client.Seen{Service: "web", Text: text} }
	cause := findingGroup{Seen: about("web is drained (by ann; disk); check the logs")}
	got := cause.withoutRepeatedClauses(about("requests fail (a drain; disk); check the logs"))
	if want := "requests fail (a drain; disk)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
