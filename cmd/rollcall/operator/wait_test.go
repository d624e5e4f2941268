package operator

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func TestChangeIsWaitedFor(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"drain web 1f0c0 --wait", 0, "1 of 2 endpoints of the service are served\nacknowledged by every Envoy\n"},
		step{"drain web 1f0c0 --wait -o json", 0, `"acked": true`},
		step{"undrain web 1f0c0 --wait-timeout 2s", 0, "acknowledged by every Envoy\n"},
		step{"drain web 1f0c0 --wait --dry-run", cli.ExitUsage, "cannot be combined with --wait"},
		step{"drain web 1f0c0 --linger 5s --dry-run", cli.ExitUsage, "--linger"},
		step{"drain web 1f0c0 --wait-timeout 11m", cli.ExitUsage, "at most 10m"},
		step{"drain web 1f0c0 --linger -1s", cli.ExitUsage, "--linger"},
	)
	r.runSteps(step{"protocol web h2 --wait", 0, "acknowledged by every Envoy\n"})
	r.Clients(0)
	r.runSteps(step{"drain web 1f0c0 --wait", 0, "nothing to wait for: no connected Envoy is affected\n"})
	r.Behind("edge-7", "EDS server x: no answer")
	const late = "the change is active, but not every Envoy has acknowledged it within 10s: edge-7; EDS server x: no answer"
	r.runSteps(
		step{"drain web 1f0c0", 0, "1 of 2 endpoints of the service are served\n"},
		step{"undrain web 1f0c0 --wait", cli.ExitProblem, late},
		step{"drain web 1f0c0 --wait --linger 1h", cli.ExitProblem, late}, // A failed wait does not linger.
		step{"undo web 1f0c0 --wait", cli.ExitProblem, late},
		step{"pin web 127.0.0.1:8081 --wait", cli.ExitProblem, late},
		step{"unpin web --wait", cli.ExitProblem, late},
		step{"overrides web", 0, "REASON\n"},
	)
}

func TestRequestsInFlightHaveTimeToFinish(t *testing.T) {
	r := newTestAPI(t)
	began := time.Now()
	r.runSteps(step{"drain web 1f0c0 --linger 50ms", 0, "acknowledged by every Envoy\n"})
	if took := time.Since(began); took < 50*time.Millisecond {
		t.Errorf("it returned after %v", took)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if got := rollcall(ctx, strings.Fields("undrain web 1f0c0 --linger 1h")...); got.code != cli.ExitFailed {
		t.Errorf("a command that is interrupted ends with %d", got.code)
	}
}
