package manual

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The page's Go server and its application under rollcall run both get requests through Envoy, and both are removed
// when they stop.
func TestApplicationsPageRunsItsPrograms(t *testing.T) {
	harness.Parallel(t)
	// In a network namespace, the programs can neither be reached from outside nor find a fleet on this machine.
	const laptop = "10.0.0.5"
	j := lan.New(t, laptop)
	home := j.Home
	folder := filepath.Join(home, "hello")
	must.NoError(t, os.Mkdir(folder, 0o700))
	must.NoError(t, os.Symlink(must.Get(filepath.Abs("."))(t), filepath.Join(home, "rollcall")))
	must.NoError(t, os.WriteFile(filepath.Join(folder, "main.go"), []byte(docs.CodeBlockWith(t, docs.ApplicationsPage, "go", "hello")), 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(home, "index.html"), []byte("hello from python\n"), 0o600))
	for _, line := range docs.CommandsStarting(t, docs.ApplicationsPage, "go mod") {
		if err := harness.Terminal(t, folder, withGoCaches(t, line)).Wait(harness.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	j.StartOn(laptop, "rollcall eds")
	proxy := j.StartOn(laptop, "rollcall envoy run")
	runLine := docs.Command(t, docs.ApplicationsPage, "rollcall run --service myservice")
	app := j.StartOn(laptop, runLine)
	own := j.StartOn(laptop, "env -C hello "+withGoCaches(t, docs.Command(t, docs.ApplicationsPage, "go run")))
	caller := testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, false, j.Dialer(laptop))
	defer caller.Close()
	for _, want := range []string{"hello from python\n", "hello\n"} {
		if err := proxy.Await(harness.ContextFor(t, 3*harness.Timeout), throughEnvoy(caller, http.StatusOK, want)); err != nil { // compiling takes a while
			t.Fatal(err)
		}
	}
	harness.AwaitLog(t, own, "endpoint in service envoys=1 ")
	runLog := docs.Printed(t, docs.ApplicationsPage, runLine).Ignoring(`pid=\d+`)
	must.NoError(t, app.Await(harness.Context(t), func(context.Context) error { return runLog.Compare(app.Log()) }))
	must.NoError(t, syscall.Kill(-own.PID(), syscall.SIGINT)) // Ctrl-C
	_ = own.Wait(harness.Context(t))                          // go run reports an interrupt as a failure
	if log := own.Log(); !strings.Contains(log, "drained") || strings.Contains(log, "ERROR") {
		t.Errorf("the Go server did not drain cleanly:\n%s", log)
	}
	_ = app.Stop(harness.Context(t)) // its exit code is the program's
	if err := proxy.Await(harness.Context(t), throughEnvoy(caller, http.StatusServiceUnavailable, "no healthy upstream")); err != nil {
		t.Error(err)
	}
}

// withGoCaches makes a command line use the compiler's caches of the user who runs the tests.
func withGoCaches(t *testing.T, line string) string {
	t.Helper()
	caches := strings.Fields(string(must.Get(exec.CommandContext(t.Context(), "go", "env", "GOCACHE", "GOMODCACHE").Output())(t)))
	// Go ignores a go.mod in the folder for temporary files.
	return fmt.Sprintf("env TMPDIR=%s GOCACHE=%s GOMODCACHE=%s %s", os.TempDir(), caches[0], caches[1], line)
}

// throughEnvoy returns a check that a request gets this response.
func throughEnvoy(caller *testfleet.Client, status int, body string) func(context.Context) error {
	return func(ctx context.Context) error {
		got := caller.Get(ctx)
		hasBody := got.Body == body || (status != http.StatusOK && strings.Contains(got.Body, body))
		if got.Status != status || !hasBody {
			return fmt.Errorf("envoy answers %d %q, %v, want %d %q", got.Status, got.Body, got.Err, status, body)
		}
		return nil
	}
}
