package replace

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

// useAgent gives r an agent that reports the given status for the container "new". All other containers are in service.
func useAgent(t *testing.T, r *replacer, statusOfNew string) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/containers/new" {
			_, _ = fmt.Fprint(w, statusOfNew)
			return
		}
		_, _ = fmt.Fprint(w, `{"done":true}`) // This is both a drain's last line and a status without a reason.
	}))
	t.Cleanup(agent.Close)
	r.Stop.Agents = []string{"tcp://" + agent.Listener.Addr().String()}
}

const failingStatus = `{"failing":"all requests fail"}`

func TestStepIsUndoneIfRequestsToTheNewContainerFail(t *testing.T) {
	for _, status := range []string{failingStatus, `{"reason":"ejected","failing":"all requests fail"}`} {
		r, removed := newTestReplacer(t, map[string]string{"old": runningShop, "new": runningShop})
		useAgent(t, r, status)
		var out strings.Builder
		r.starter, r.Out = fixedStarter{ids: []string{"new"}}, &out
		err := r.step(t.Context(), containers.Info{ID: "old", Name: "old", Running: true}, "[1/1]")
		if err == nil || !strings.Contains(err.Error(), "new passes its health check, but all requests fail") ||
			removed() != "new" || strings.Contains(out.String(), "draining old") {
			t.Errorf("with %s it removed %q, returned %v and printed:\n%s", status, removed(), err, &out)
		}
	}
}

func TestOldContainersAreKeptIfRequestsToAnEarlierNewOneFail(t *testing.T) {
	r, removed := newReplacerAfterOneStep(t, 0)
	useAgent(t, r, failingStatus)
	if err := r.finish(t.Context()); err == nil || !strings.Contains(err.Error(), "all requests fail") || removed() != "" {
		t.Errorf("it removed %q and returned %v", removed(), err)
	}
}

func TestFailingRequestsCanBeIgnored(t *testing.T) {
	r, removed := newTestReplacer(t, map[string]string{"old": exitedShop, "new": runningShop})
	useAgent(t, r, failingStatus)
	r.starter, r.IgnoreFailingRequests = fixedStarter{ids: []string{"new"}}, true
	if err := r.step(t.Context(), containers.Info{ID: "old", Name: "old"}, "[1/1]"); err != nil {
		t.Fatal(err)
	}
	if err := r.finish(t.Context()); err != nil || removed() != "old" {
		t.Errorf("it removed %q and returned %v", removed(), err)
	}
}

func TestLabelsThatTheNewContainerLacksAreListedOnceItHasStarted(t *testing.T) {
	for want, labels := range map[string]map[string]string{
		"[1/1] new is in service": {"rollcall.service": "shop", "rollcall.enable": "true", "maintainer": "ann"},
		"[1/1] warning: new lacks labels that old has: rollcall.health, rollcall.route;": {
			"rollcall.service": "shop", "rollcall.route": "shop.example.org/api", "rollcall.health": "/healthz",
		},
	} {
		r, _ := newTestReplacer(t, map[string]string{"old": exitedShop, "new": runningShop})
		useAgent(t, r, "{}")
		var out strings.Builder
		r.starter, r.Out = fixedStarter{ids: []string{"new"}}, &out
		err := r.step(t.Context(), containers.Info{ID: "old", Name: "old", Labels: labels}, "[1/1]")
		if err != nil || !strings.Contains(out.String(), "started new\n"+want) {
			t.Errorf("with the labels %v it returned %v and printed:\n%s", labels, err, &out)
		}
	}
}
