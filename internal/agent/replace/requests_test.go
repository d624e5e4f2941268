package replace

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/release"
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

// useFailingAgent gives r an agent according to which every request to the container "new" fails for the given service.
// The container's warm-up is over.
func useFailingAgent(t *testing.T, r *replacer, service string) {
	var requests atomic.Uint64
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/containers/new" {
			_, _ = fmt.Fprintf(w, `{"counters":{%q:{"endpoint":{"done":%d,"failed":%[2]d},"others":{"done":%[2]d}}}}`,
				service, requests.Add(50))
			return
		}
		_, _ = fmt.Fprint(w, `{"done":true}`)
	}))
	t.Cleanup(agent.Close)
	r.Stop.Agents = []string{"tcp://" + agent.Listener.Addr().String()}
	watch, start := r.watchOf("new", service), time.Now().Add(-30*time.Second)
	watch.Add(release.Reading{}, start)
	watch.Add(release.Reading{Own: release.Requests{Done: 1, Failed: 1}}, start)
}

func TestStepIsUndoneIfRequestsToAnyServiceOfTheNewContainerFail(t *testing.T) {
	withAdmin := strings.Replace(runningShop, `"shop"`, `"shop","rollcall.admin.port":"9090"`, 1)
	for _, service := range []string{"shop", "admin"} {
		r, removed := newTestReplacer(t, map[string]string{"old": runningShop, "new": withAdmin})
		useFailingAgent(t, r, service)
		var out strings.Builder
		r.starter, r.Out = fixedStarter{ids: []string{"new"}}, &out
		err := r.step(t.Context(), containers.Info{ID: "old", Name: "old", Running: true}, "[1/1]")
		if err == nil || !strings.Contains(err.Error(), "new passes its health check, but 50 of 50 requests failed") ||
			removed() != "new" || strings.Contains(out.String(), "draining old") {
			t.Errorf("with %s it removed %q, returned %v and printed:\n%s", service, removed(), err, &out)
		}
	}
}

func TestOldContainersAreKeptIfRequestsToAnEarlierNewOneFail(t *testing.T) {
	r, removed := newReplacerAfterOneStep(t, 0)
	useFailingAgent(t, r, "shop")
	if err := r.finish(t.Context()); err == nil || !strings.Contains(err.Error(), "requests failed") || removed() != "" {
		t.Errorf("it removed %q and returned %v", removed(), err)
	}
}

func TestFailingRequestsCanBeIgnored(t *testing.T) {
	r, removed := newTestReplacer(t, map[string]string{"old": exitedShop, "new": runningShop})
	useFailingAgent(t, r, "shop")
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
