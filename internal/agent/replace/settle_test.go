package replace

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

func TestFirstContainerHasItsOwnSettlingTimeAndAWarningIsPrintedOnce(t *testing.T) {
	r, _ := newTestReplacer(t, map[string]string{"new": runningShop})
	useAgent(t, r, `{"warning":"its check passes too early"}`)
	var out strings.Builder
	r.starter = fixedStarter{ids: []string{"new"}}
	r.Out = &out
	r.FirstSettle = 2 * time.Millisecond
	r.Settle = time.Millisecond
	for _, want := range []string{"watching it for 2ms", "watching it for 1ms"} {
		out.Reset()
		err := r.step(t.Context(), containers.Info{}, "[step]")
		if err != nil || !strings.Contains(out.String(), want) || strings.Count(out.String(), "passes too early") != 1 {
			t.Errorf("it returned %v and printed:\n%swant %q and one warning", err, &out, want)
		}
	}
}
