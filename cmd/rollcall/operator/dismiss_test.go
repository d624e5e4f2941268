package operator

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestDismissAcceptsAKindInAnyLetterCase(t *testing.T) {
	down := member(firstID, "web", 8081)
	down.Endpoint.Health = fleet.Unhealthy
	if out := newTestAPIWith(t, down).mustRun("dismiss", "EMPTY"); !strings.HasPrefix(out, "dismissed: web: ") {
		t.Errorf("the output is %q", out)
	}
}

func TestRetireExplainsAnUnknownService(t *testing.T) {
	got := rollcall(newTestAPI(t).Context(), "retire", "nosuch")
	if got.code != 3 || !strings.Contains(got.err.Error(), `reports no service "nosuch"`) {
		t.Errorf("exit code %d: %v", got.code, got.err)
	}
}
