package replace

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

func TestStepIsUndoneIfTheSplitNeedsTheOldContainer(t *testing.T) {
	const dropping = `{"dropping":"95 % fail"}`
	for name, tt := range map[string]struct {
		beforeDrain, afterDrain string // The old container's status.
		wantErr                 string
		wantDrain               bool
	}{
		"it is the last of its group":       {`{"needed":"95 % would fail"}`, "", "old must keep running: 95 % would fail", false},
		"another machine drains the other":  {"{}", dropping, "old was not stopped: after its drain, 95 % fail", true},
		"those requests have failed before": {dropping, dropping, "", true},
	} {
		r, removed := newTestReplacer(t, map[string]string{"old": runningShop, "new": runningShop})
		var wasDrained, wasUndrained atomic.Bool
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			answer := `{"done":true}` // This is both a drain's last line and a status without a reason.
			switch req.Method + " " + req.URL.Path {
			case "POST /drain/old":
				wasDrained.Store(true)
			case "DELETE /drain/old":
				wasUndrained.Store(true)
			case "GET /containers/old":
				answer = tt.beforeDrain
				if wasDrained.Load() {
					answer = tt.afterDrain
				}
			}
			_, _ = fmt.Fprint(w, answer)
		}))
		t.Cleanup(agent.Close)
		r.Stop.Agents, r.starter = []string{"tcp://" + agent.Listener.Addr().String()}, fixedStarter{ids: []string{"new"}}

		err := r.step(t.Context(), containers.Info{ID: "old", Name: "old", Running: true}, "[1/1]")
		isUndone := tt.wantErr != ""
		if (err != nil) != isUndone || (removed() == "new") != isUndone {
			t.Errorf("%s: it removed %q and returned %v", name, removed(), err)
		}
		if text := fmt.Sprint(err); isUndone && (!strings.HasPrefix(text, tt.wantErr) || !strings.HasSuffix(text, "rollcall split shop auto")) {
			t.Errorf("%s: got %q, want %q and the remedy", name, text, tt.wantErr)
		}
		if wasDrained.Load() != tt.wantDrain || wasUndrained.Load() != (tt.wantDrain && isUndone) {
			t.Errorf("%s: drained is %t, and undrained %t", name, wasDrained.Load(), wasUndrained.Load())
		}
	}
}
