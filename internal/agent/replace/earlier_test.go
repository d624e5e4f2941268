package replace

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

// newReplacerAfterOneStep returns a replacer that has replaced "old" with "new". Its agent reports the given number of
// times that "new" is unhealthy, and that any other container is in service.
func newReplacerAfterOneStep(t *testing.T, unhealthyReports int32) (r *replacer, removed func() string) {
	r, removed = newTestReplacer(t, map[string]string{
		"old": exitedShop, "new": runningShop, "old2": runningShop, "new2": runningShop,
	})
	fresh, _, err := r.find(t.Context(), "new")
	if err != nil {
		t.Fatal(err)
	}
	r.done = []swap{{containers.Info{ID: "old", Name: "old"}, fresh}}
	var reports atomic.Int32
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/containers/new" && reports.Add(1) <= unhealthyReports {
			_, _ = fmt.Fprint(w, `{"reason":"its health check fails"}`)
			return
		}
		_, _ = fmt.Fprint(w, `{"done":true}`) // This is both a drain's last line and a status without a reason.
	}))
	t.Cleanup(agent.Close)
	r.Stop.Agents = []string{"tcp://" + agent.Listener.Addr().String()}
	return r, removed
}

const forever = 1 << 30

func TestOldContainersAreKeptIfAnEarlierNewOneIsUnhealthy(t *testing.T) {
	r, removed := newReplacerAfterOneStep(t, forever)
	err := r.finish(t.Context())
	if err == nil || !strings.Contains(err.Error(), "new is no longer in service: its health check fails") || removed() != "" {
		t.Errorf("it removed %q and returned %v", removed(), err)
	}
}

func TestNextOldContainerKeepsRunningIfAnEarlierNewOneIsUnhealthy(t *testing.T) {
	r, removed := newReplacerAfterOneStep(t, forever)
	r.starter = fixedStarter{ids: []string{"new2"}}
	err := r.step(t.Context(), containers.Info{ID: "old2", Name: "old2", Running: true}, "[2/2]")
	if err == nil || !strings.Contains(err.Error(), "new is no longer in service") || removed() != "new2" {
		t.Errorf("it removed %q and returned %v", removed(), err)
	}
}

func TestEarlierNewContainerMayRecoverWithinTheStartTimeout(t *testing.T) {
	r, removed := newReplacerAfterOneStep(t, 2)
	r.Stop.StartTimeout = time.Hour
	if err := r.finish(t.Context()); err != nil || removed() != "old" {
		t.Errorf("it removed %q and returned %v", removed(), err)
	}
}

func TestInterruptionEndsTheWaitForAnEarlierNewContainer(t *testing.T) {
	for reports, want := range map[int32]error{0: nil, forever: errInterrupted} {
		r, removed := newReplacerAfterOneStep(t, reports)
		r.Stop.StartTimeout = time.Hour
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := r.finish(ctx); !errors.Is(err, want) || (removed() == "old") != (want == nil) {
			t.Errorf("it removed %q and returned %v, want %v", removed(), err, want)
		}
	}
}
