package replace

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

// The details of containers, as the engine reports them.
const (
	runningShop    = `"State":{"Pid":1},"Config":{"Labels":{"rollcall.service":"shop"}}`
	exitedShop     = `"State":{"ExitCode":1},"Config":{"Labels":{"rollcall.service":"shop"}}`
	restartedShop  = runningShop + `,"RestartCount":1`
	restartingShop = exitedShop + `,"HostConfig":{"RestartPolicy":{"Name":"always"}}`
)

// newTestReplacer returns a replacer for shop, whose engine has the given containers, and a function that lists the
// containers that it has removed.
func newTestReplacer(t *testing.T, details map[string]string) (r *replacer, removed func() string) {
	var mu sync.Mutex
	var ids []string
	mux := http.NewServeMux()
	mux.HandleFunc("GET /containers/{id}/json", func(w http.ResponseWriter, req *http.Request) {
		for id, text := range details {
			if id == req.PathValue("id") {
				_, _ = fmt.Fprintf(w, `{"Id":%q,"Name":%[1]q,%s}`, id, text)
				return
			}
		}
		http.NotFound(w, req)
	})
	mux.HandleFunc("DELETE /containers/{id}", func(_ http.ResponseWriter, req *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		ids = append(ids, req.PathValue("id"))
	})
	engine := httptest.NewServer(mux)
	t.Cleanup(engine.Close)
	r = &replacer{Service: "shop", Out: t.Output()}
	r.Stop.Engine = "tcp://" + engine.Listener.Addr().String()
	return r, func() string {
		mu.Lock()
		defer mu.Unlock()
		return strings.Join(slices.Sorted(slices.Values(ids)), " ")
	}
}

// fixedStarter claims to have created the containers with the given IDs.
type fixedStarter struct {
	commandStarter
	ids []string
}

func (s fixedStarter) start(context.Context, containers.Info) ([]string, error) { return s.ids, nil }

// The command creates two containers, which fails the step. docker compose up does that, after removing the old ones.
func TestNewContainersAreKeptIfTheOldOneIsGone(t *testing.T) {
	for name, tt := range map[string]struct {
		details     map[string]string
		wantRemoved string
	}{
		"old is running":     {map[string]string{"old": runningShop, "a": runningShop, "b": runningShop}, "a b"},
		"old was removed":    {map[string]string{"a": runningShop, "b": runningShop}, ""},
		"old and one exited": {map[string]string{"old": exitedShop, "a": runningShop, "b": exitedShop}, "b"},
	} {
		t.Run(name, func(t *testing.T) {
			r, removed := newTestReplacer(t, tt.details)
			r.starter = fixedStarter{ids: []string{"a", "b"}}
			err := r.step(t.Context(), containers.Info{ID: "old", Name: "old", Running: true}, "[1/1]")
			if err == nil || removed() != tt.wantRemoved {
				t.Errorf("it removed %q and returned %v, want %q and an error", removed(), err, tt.wantRemoved)
			}
		})
	}
}

func TestFailedContainerOfACompletedStepIsKeptIfItIsRestarted(t *testing.T) {
	for details, wantRemoved := range map[string]string{restartedShop: "", restartingShop: "", exitedShop: "new"} {
		r, removed := newTestReplacer(t, map[string]string{"old": exitedShop, "new": details})
		r.done = []swap{{containers.Info{ID: "old", Name: "old"}, containers.Info{ID: "new", Name: "new"}}}
		if err := r.finish(t.Context()); err == nil || removed() != wantRemoved {
			t.Errorf("with %s it removed %q and returned %v, want %q and an error", details, removed(), err, wantRemoved)
		}
	}
}

func TestContainerOfAnotherApplicationIsNotReplacedForItsSecondService(t *testing.T) {
	r, removed := newTestReplacer(t, map[string]string{"cart": `"State":{"Pid":1}`, "new": runningShop})
	r.starter = fixedStarter{ids: []string{"new"}}
	labels := map[string]string{"rollcall.service": "cart", "rollcall.shop.port": "9090"}
	err := r.step(t.Context(), containers.Info{ID: "cart", Name: "cart", Running: true, Labels: labels}, "[1/1]")
	if err == nil || !strings.Contains(err.Error(), "rollcall replace cart") || removed() != "new" {
		t.Errorf("it removed %q and returned %v", removed(), err)
	}
}

func TestServingContainerIsLeftRunningIfItCannotBeDrained(t *testing.T) {
	r, removed := newTestReplacer(t, map[string]string{"old": runningShop, "new": runningShop})
	// The agent reports once that the container is in service, and then drops every connection.
	var answered atomic.Bool
	dyingAgent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if answered.Swap(true) {
			panic(http.ErrAbortHandler)
		}
		_, _ = fmt.Fprint(w, "{}")
	}))
	defer dyingAgent.Close()
	r.Stop.Agents = []string{"tcp://" + dyingAgent.Listener.Addr().String()}
	r.starter, r.FirstSettle = fixedStarter{ids: []string{"new"}}, time.Hour
	err := r.step(t.Context(), containers.Info{ID: "old", Name: "old", Running: true}, "[1/1]")
	if err == nil || !strings.Contains(err.Error(), "new was left running") || removed() != "" {
		t.Errorf("it removed %q and returned %v", removed(), err)
	}
}

func TestAdviceAboutLabelsDependsOnTheLabelsOfTheNewContainer(t *testing.T) {
	for labels, want := range map[string]string{
		``:                          "add --label rollcall.service=shop",
		`"rollcall.service":"cart"`: "they register it as cart",
		`"rollcall.service":"shop","rollcall.enable":"false"`: "set --label rollcall.enable=true",
	} {
		r, _ := newTestReplacer(t, map[string]string{"new": `"State":{"Pid":1},"Config":{"Labels":{` + labels + `}}`})
		if _, err := r.identify(t.Context(), []string{"new"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with the labels {%s} the error is %v, want %q", labels, err, want)
		}
	}
}
