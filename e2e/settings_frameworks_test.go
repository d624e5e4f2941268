//go:build clients

package e2e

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

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestClientsOfFlaskAndSocketIOWorkWithTheirSettings(t *testing.T) {
	t.Parallel()
	h, dir := newHarness(t), t.TempDir()
	must(t, 0, os.CopyFS(dir, os.DirFS("testdata/socketio")))
	install := exec.CommandContext(t.Context(), "npm", "ci", "--prefix", dir,
		"--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--fetch-retries", "5")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("npm ci: %v\n%s", err, out)
	}
	env := installFrameworks(t)
	h.eds("--lb-policy", "round_robin")
	h.dynamicEnvoy(envoy.DeltaADS)
	start := func(service, port string) {
		free := fmt.Sprint(mustFunc(localfleet.FreePort())(t))
		h.startFromPage("rollcall run --service "+service, strings.NewReplacer(port, free), dir, env...)
	}

	must(t, 0, os.WriteFile(filepath.Join(dir, "app.py"), []byte(codeBlockWith(t, routingPage, "python", "ProxyFix")), 0o600))
	start("docs", "9000")
	h.awaitProxied("example.org", "/docs/intro", http.StatusOK, `<a href="/docs/intro">Introduction</a>`)

	for range 3 {
		start("chat", "3000")
	}
	h.awaitHealthyCount("chat", 3)
	h.rollcall("route", "set", "127.0.0.1", "chat")
	h.awaitProxied("127.0.0.1", "/", http.StatusOK, "")
	sessions := exec.CommandContext(testContext(t, 4*waitTimeout), "node", "client.js", "http://"+h.Addresses.Listener, "20")
	sessions.Dir, sessions.Stderr = dir, t.Output()
	input, output := mustFunc(sessions.StdinPipe())(t), bufio.NewReader(mustFunc(sessions.StdoutPipe())(t))
	must(t, 0, sessions.Start())
	t.Cleanup(func() { _ = input.Close(); _ = sessions.Wait() })
	servers := func() []string {
		mustFunc(io.WriteString(input, "where\n"))(t)
		return strings.Fields(mustFunc(output.ReadString('\n'))(t))
	}
	before := servers()
	if distinct := slices.Compact(slices.Sorted(slices.Values(before))); len(before) != 20 || len(distinct) < 2 {
		t.Fatalf("the sessions are on the ports %v", before)
	}
	start("chat", "3000")
	h.awaitHealthyCount("chat", 4)
	for range 5 {
		if after := servers(); !slices.Equal(after, before) {
			t.Fatalf("the sessions moved from %v to %v", before, after)
		}
	}
}
