package status

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

var problemSeries = regexp.MustCompile(`(?m)^rollcall_problems\{.*`)

// awaitGauge waits until both servers export exactly these problems, given by their labels.
func awaitGauge(p *harness.Pair, problems ...string) {
	p.T.Helper()
	want := []string{`rollcall_problems{kind="none",service="",subject=""} 0`}
	for _, labels := range problems {
		want = append(want, "rollcall_problems{"+labels+"} 1")
	}
	slices.Sort(want)
	began := time.Now()
	for _, api := range p.APIs {
		p.Eventually("the gauge equals the status", func(ctx context.Context) error {
			body, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
			if got := problemSeries.FindAllString(body, -1); err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("got %q, want %q", got, want)
			}
			return err
		})
	}
	p.T.Logf("the gauge followed the status after %s", time.Since(began))
}

func TestGaugeOfEachServerFollowsTheStatus(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	awaitAllIsWell(p)
	awaitGauge(p)

	startAgentAt(p, "127.0.0.2", "web-1").Kill()
	awaitOpening(p, 5, "problem: the agent on machine web-1")
	awaitGauge(p, `kind="no_agent",service="",subject="web-1"`)

	p.Rollcall("dismiss", "no_agent", "web-1")
	awaitAllIsWell(p)
	awaitGauge(p)
}
