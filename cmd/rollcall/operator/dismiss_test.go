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

func TestRetireListsWhatTheNameKeeps(t *testing.T) {
	down := member(firstID, "web", 8081)
	down.Endpoint.Health = fleet.Unhealthy
	if _, stderr := newTestAPIWith(t, down).typeLine("retire web"); stderr != "" {
		t.Errorf("without overrides, standard error is %q", stderr)
	}

	r := newTestAPIWith(t, down, member(secondID, "cart", 8082))
	for _, line := range []string{"set web --warmup 1m", "drain web 127.0.0.1:8081 --yes", "route set a.test web --yes", "set cart --warmup 2m"} {
		r.typeLine(line)
	}
	stdout, stderr := r.typeLine("retire web")
	if stdout != "web is retired\n" || strings.Count(stderr, "the name web keeps ") != 3 {
		t.Fatalf("the output is %q and %q", stdout, stderr)
	}
	for _, want := range []string{"its settings (warmup 1m0s)", "the override of 127.0.0.1:8081", "the route a.test"} {
		if !strings.Contains(stderr, want) {
			t.Errorf("%q lacks %q", stderr, want)
		}
	}
	for _, advice := range strings.Split(stderr, "run `rollcall ")[1:] {
		command, _, _ := strings.Cut(advice, "`")
		r.typeLine(command + " --yes")
	}
	if left := r.overrides(); len(left) != 1 || left[0].Service != "cart" {
		t.Errorf("after following the advice, the overrides are %+v", left)
	}
}
