package manual

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The page's Go server and its application under rollcall run both get requests through Envoy, and both are removed
// when they stop.
func TestProgramsPageRunsItsPrograms(t *testing.T) {
	harness.Parallel(t)
	harness.AcquireDefaultPorts(t)
	home := t.TempDir()
	folder := filepath.Join(home, "hello")
	must.NoError(t, os.Mkdir(folder, 0o700))
	must.NoError(t, os.Symlink(must.Get(filepath.Abs("."))(t), filepath.Join(home, "rollcall")))
	must.NoError(t, os.WriteFile(filepath.Join(folder, "main.go"), []byte(docs.CodeBlockWith(t, docs.ProgramsPage, "go", "hello")), 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(home, "index.html"), []byte("hello from python\n"), 0o600))
	for _, line := range docs.CommandsStarting(t, docs.ProgramsPage, "go mod") {
		if err := goTerminal(t, folder, line).Wait(harness.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	harness.Terminal(t, home, "rollcall eds")
	proxy := harness.Terminal(t, home, "rollcall envoy run")
	runLine := docs.CommandsStarting(t, docs.ProgramsPage, "rollcall run --service myservice")[0]
	app := harness.Terminal(t, home, runLine)
	own := goTerminal(t, folder, docs.CommandsStarting(t, docs.ProgramsPage, "go run")[0])
	for _, want := range []string{"hello from python\n", "hello\n"} {
		if err := proxy.Await(harness.ContextFor(t, 3*harness.Timeout), throughEnvoy(http.StatusOK, want)); err != nil { // compiling takes a while
			t.Fatal(err)
		}
	}
	harness.AwaitLog(t, own, "endpoint in service envoys=1 ")
	runLog := docs.Printed(t, docs.ProgramsPage, runLine).Ignoring(`pid=\d+`)
	must.NoError(t, app.Await(harness.Context(t), func(context.Context) error { return runLog.Compare(app.Log()) }))
	must.NoError(t, syscall.Kill(-own.PID(), syscall.SIGINT)) // Ctrl-C
	_ = own.Wait(harness.Context(t))                          // go run reports an interrupt as a failure
	if log := own.Log(); !strings.Contains(log, "drained") || strings.Contains(log, "ERROR") {
		t.Errorf("the Go server did not drain cleanly:\n%s", log)
	}
	_ = app.Stop(harness.Context(t)) // its exit code is the program's
	if err := proxy.Await(harness.Context(t), throughEnvoy(http.StatusServiceUnavailable, "no healthy upstream")); err != nil {
		t.Error(err)
	}
}

// goTerminal is a terminal that uses the compiler's caches of the user who runs the tests.
func goTerminal(t *testing.T, dir, line string) *localfleet.Process {
	t.Helper()
	caches := strings.Fields(string(must.Get(exec.CommandContext(t.Context(), "go", "env", "GOCACHE", "GOMODCACHE").Output())(t)))
	// Go ignores a go.mod in the folder for temporary files.
	return harness.Terminal(t, dir, fmt.Sprintf("env TMPDIR=%s GOCACHE=%s GOMODCACHE=%s %s", os.TempDir(), caches[0], caches[1], line))
}

// throughEnvoy sends requests to Envoy's default port until the answer is this one.
func throughEnvoy(status int, body string) func(context.Context) error {
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost:10000/", nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		got, err := io.ReadAll(resp.Body)
		if err == nil && (resp.StatusCode != status || !strings.Contains(string(got), body) || (status == http.StatusOK && string(got) != body)) {
			err = fmt.Errorf("envoy answers %d %q, want %d %q", resp.StatusCode, got, status, body)
		}
		return err
	}
}
