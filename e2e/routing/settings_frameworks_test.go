package routing

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestReleaseClientsOfFlaskAndSocketIOWorkWithTheirSettings(t *testing.T) {
	harness.Parallel(t)
	h, dir := harness.New(t), t.TempDir()
	must.NoError(t, os.CopyFS(dir, os.DirFS("e2e/testdata/socketio")))
	modules := must.Get(harness.Fixtures.NodeModules(t.Context(), "e2e/testdata/socketio"))(t)
	must.NoError(t, os.Symlink(modules, filepath.Join(dir, "node_modules")))
	env := harness.InstallFrameworks(t)
	h.AddEDS("--lb-policy", "round_robin")
	h.AddDynamicEnvoy(envoy.DeltaADS)
	start := func(service, port string) {
		free := fmt.Sprint(harness.FreePort(t))
		startFromPage(h, "rollcall run --service "+service, strings.NewReplacer(port, free), dir, env...)
	}

	must.NoError(t, os.WriteFile(filepath.Join(dir, "app.py"), []byte(docs.CodeBlockWith(t, docs.RoutesPage, "python", "ProxyFix")), 0o600))
	start("docs", "9000")
	h.AwaitProxied("example.org", "/docs/intro", http.StatusOK, `<a href="/docs/intro">Introduction</a>`)

	for range 3 {
		start("chat", "3000")
	}
	h.AwaitHealthyCount("chat", 3)
	h.Rollcall("route", "set", "127.0.0.1", "chat")
	h.AwaitProxied("127.0.0.1", "/", http.StatusOK, "")
	sessions := exec.CommandContext(harness.ContextFor(t, 4*harness.Timeout), "node", "client.js", "http://"+h.Addresses.Listener, "20")
	sessions.Dir, sessions.Stderr = dir, t.Output()
	input, output := must.Get(sessions.StdinPipe())(t), bufio.NewReader(must.Get(sessions.StdoutPipe())(t))
	must.NoError(t, sessions.Start())
	t.Cleanup(func() { _ = input.Close(); _ = sessions.Wait() })
	servers := func() []string {
		must.Get(io.WriteString(input, "where\n"))(t)
		return strings.Fields(must.Get(output.ReadString('\n'))(t))
	}
	before := servers()
	if distinct := slices.Compact(slices.Sorted(slices.Values(before))); len(before) != 20 || len(distinct) < 2 {
		t.Fatalf("the sessions are on the ports %v", before)
	}
	start("chat", "3000")
	h.AwaitHealthyCount("chat", 4)
	for range 5 {
		if after := servers(); !slices.Equal(after, before) {
			t.Fatalf("the sessions moved from %v to %v", before, after)
		}
	}
}
