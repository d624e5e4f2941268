package replace

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

func TestCheckHTTPIsSuggestedOnlyWithoutAnOldContainer(t *testing.T) {
	const rejected = `{"reason":"404","first_check":"rejected"}`
	old := []containers.Info{{ID: "old"}}
	for name, tt := range map[string]struct {
		plan           plan
		status, ending string
	}{
		"first deploy":        {plan{steps: []containers.Info{{}}}, rejected, "to http, which accepts any status below 500"},
		"old in a later step": {plan{steps: []containers.Info{{}, old[0]}}, rejected, "a path that returns 2xx"},
		"old is surplus":      {plan{surplus: old}, rejected, "a path that returns 2xx"},
		"old is stopped":      {plan{stale: old}, rejected, "a path that returns 2xx"},
		"slow start":          {plan{steps: old}, `{"reason":"refused","first_check":"pending"}`, "raise --start-timeout"},
		"another reason":      {plan{}, `{"reason":"404"}`, ": 404"},
	} {
		r, _ := newTestReplacer(t, map[string]string{"new": runningShop})
		useAgent(t, r, tt.status)
		r.starter, r.plan, r.Stop.StartTimeout = fixedStarter{ids: []string{"new"}}, tt.plan, 0
		err := r.step(t.Context(), containers.Info{}, "[1/1]")
		if line, _, _ := strings.Cut(fmt.Sprint(err), "\n"); !strings.HasSuffix(line, tt.ending) {
			t.Errorf("%s: got %q, want it to end with %q", name, line, tt.ending)
		}
	}
}
