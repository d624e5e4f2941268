package operator

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

const (
	drainHasEnded = "before --linger had passed, so it may be getting requests again"
	acknowledged  = "acknowledged by every Envoy\n"
)

func TestLingerFailsIfTheDrainExpiresMeanwhile(t *testing.T) {
	for _, command := range []string{"drain web 1f0c0", "exclude web 127.0.0.1:8081", "drain web 127.0.0.1", "drain --zone z1"} {
		newTestAPI(t).runSteps(
			step{command + " --yes --for 1h --linger 1ms", 0, acknowledged},
			step{command + " --yes --for 10ms --linger 300ms", cli.ExitProblem, drainHasEnded},
		)
	}
	newTestAPI(t).runSteps(step{"weight web 1f0c0 5 --for 10ms --linger 300ms", 0, acknowledged})
}

// interceptAfterWrite returns the URL of a proxy for the API, which passes the first request after a real write to handle.
func (r *testAPI) interceptAfterWrite(handle http.HandlerFunc) string {
	var hasWritten atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		isWrite := req.Method != http.MethodGet && !req.URL.Query().Has("dry_run")
		if hasWritten.Swap(isWrite) {
			handle(w, req)
			return
		}
		r.Config.Handler.ServeHTTP(w, req)
	}))
	r.Cleanup(proxy.Close)
	return proxy.URL
}

// runWhileLingering returns the URL of a proxy for the API, which runs another command before it lets --linger end.
func (r *testAPI) runWhileLingering(line string, then func()) string {
	return r.interceptAfterWrite(func(w http.ResponseWriter, req *http.Request) {
		if got := rollcall(req.Context(), strings.Fields(line)...); got.err != nil {
			r.Errorf("%s: %v", line, got.err)
		}
		then()
		r.Config.Handler.ServeHTTP(w, req)
	})
}

func TestLingerFailsIfAnotherOperatorEndsTheDrain(t *testing.T) {
	for _, tt := range []struct{ drain, other string }{
		{"drain web 1f0c0", "undrain web 1f0c0"},
		{"drain web 127.0.0.1:8081", "undrain web 127.0.0.1:8081"},
		{"drain web 127.0.0.1:8081", "force web 1f0c0"},
		{"drain --zone z1 --yes", "undrain --zone z1"},
	} {
		r := newTestAPI(t)
		server := r.runWhileLingering(tt.other+" --actor bob", func() {})
		r.runSteps(step{tt.drain + " --linger 1ms --server " + server, cli.ExitProblem, drainHasEnded + ": rollcall audit shows why"})
	}
}

// An EDS server revokes the overrides of a process that has left.
func TestLingerSucceedsIfTheDrainedProcessExits(t *testing.T) {
	r := newTestAPI(t)
	server := r.runWhileLingering("undrain web 1f0c0", func() { r.Members(member(secondID, "web", 8082)) })
	r.runSteps(step{"drain web 1f0c0 --linger 1ms --server " + server, 0, acknowledged})
}

func TestLingerGoesByTheKnownExpiryIfNoServerAnswers(t *testing.T) {
	r := newTestAPI(t)
	server := r.interceptAfterWrite(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	for _, expiry := range []string{"forever", "1h"} {
		_, stderr := r.typeLine("drain web 1f0c0 --linger 1ms --for " + expiry + " --server " + server)
		if !strings.Contains(stderr, "cannot confirm that the drain of "+firstID+" is still active") {
			t.Errorf("--for %s: standard error is %q, want a warning", expiry, stderr)
		}
	}
	r.runSteps(step{"drain web 1f0c0 --for 1s --linger 1s --server " + server, cli.ExitProblem, "expired " + drainHasEnded})
}

func TestApplyWithLingerFailsIfAnotherOperatorEndsOneOfItsDrains(t *testing.T) {
	const hostDrain = `{services: {web: {hosts: {"127.0.0.1:8081": {state: drain}}}}}`
	for _, tt := range []struct {
		file, before, other string
		code                int
		want                string
	}{
		{hostDrain, "status", "undrain web 127.0.0.1:8081", cli.ExitProblem, drainHasEnded},
		{hostDrain, "drain web 127.0.0.1:8081 --actor bob", "undrain web 127.0.0.1:8081", cli.ExitProblem, drainHasEnded},
		{hostDrain, "drain web 127.0.0.1:8082 --actor bob --yes", "undrain web 127.0.0.1:8082", 0, acknowledged},
		{`{hosts: [{selector: {zone: z1}, state: drain}]}`, "status", "undrain --zone z1", cli.ExitProblem, drainHasEnded},
		{`{hosts: [{selector: {zone: z1}, state: drain}]}`, "drain --zone z1 --yes --actor bob", "undrain --zone z1",
			cli.ExitProblem, drainHasEnded},
	} {
		r := newTestAPI(t)
		path := filepath.Join(t.TempDir(), "fleet.yaml")
		if err := os.WriteFile(path, []byte(tt.file), 0o600); err != nil {
			t.Fatal(err)
		}
		r.typeLine(tt.before)
		server := r.runWhileLingering(tt.other+" --actor bob", func() {})
		r.runSteps(step{"apply --yes --actor alice --linger 1ms -f " + path + " --server " + server, tt.code, tt.want})
	}
}
