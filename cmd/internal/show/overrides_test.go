package show_test

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
)

func TestOverrideThatMatchesNoContainerSaysSo(t *testing.T) {
	var out strings.Builder
	err := show.Overrides(&out, time.Now(), []client.Override{
		{Service: "web", Host: "good@m1", Weight: 5},
		{Service: "web", Host: "bad@m1", Weight: 5, Unmatched: []string{"bad@m1"}},
	})
	if got := out.String(); err != nil || strings.Count(got, "nothing is running") != 1 || !strings.Contains(got, "under the name bad@m1") {
		t.Errorf("the table is:\n%s\nerror: %v", got, err)
	}
}
