//go:build clients

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// installFrameworks installs the web frameworks that docs/reference/registration.md uses, and returns the environment that finds them.
func installFrameworks(t *testing.T) (env []string) {
	t.Helper()
	fetch := exec.CommandContext(t.Context(), "../scripts/fetch-python.sh", "testdata/frameworks/requirements.txt")
	fetch.Stderr = t.Output()
	python := strings.TrimSpace(string(mustFunc(fetch.Output())(t)))

	node := t.TempDir()
	must(t, 0, os.CopyFS(node, os.DirFS("testdata/frameworks")))
	install := exec.CommandContext(t.Context(), "npm", "ci", "--prefix", node,
		"--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--fetch-retries", "5")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("npm ci: %v\n%s", err, out)
	}
	return []string{
		"PYTHONPATH=" + python, "NODE_PATH=" + filepath.Join(node, "node_modules"),
		"PATH=" + filepath.Dir(binary) + ":" + filepath.Join(python, "bin") + ":" + os.Getenv("PATH"),
	}
}

func TestClientsInWebFrameworksStopWithoutAFailedRequest(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Service = "shop"
	h.eds()
	h.envoy("grpc", "--no-retries")
	env := append(installFrameworks(t),
		"EDS=http://"+h.Addresses.HTTP, "ROLLCALL_JOIN="+h.Addresses.Gossip, "ROLLCALL_FLEET="+h.Pool)
	p := newSampleFleet(h, t.TempDir(), env...)
	_, remaining := p.start("remaining", sampleCommands["node"]...) // It takes the requests when the others stop.

	flask := codeBlockWith(t, registrationReference, "python", "flask")
	fastAPI := codeBlockWith(t, registrationReference, "python", "fastapi")
	wrapped := commandsStarting(t, programsPage, "rollcall run --service shop")
	for _, c := range []struct {
		name, file, source, command, confirmation string
		signal                                    syscall.Signal
	}{
		{"flask", "app.py", flask, "python3 app.py", drainConfirmed, syscall.SIGTERM},
		{"fastapi", "app.py", fastAPI, "python3 app.py", drainConfirmed, syscall.SIGTERM},
		{"fastapi-interrupted", "app.py", fastAPI, "python3 app.py", drainConfirmed, syscall.SIGINT},
		{"express", "app.js", codeBlockWith(t, registrationReference, "js", "express"), "node app.js", drainConfirmed, syscall.SIGTERM},
		{"gunicorn", "app.py", flask, wrapped[0], "drained", syscall.SIGTERM},
		{"uvicorn", "app.py", fastAPI, wrapped[1], "drained", syscall.SIGTERM},
	} {
		port := mustFunc(localfleet.FreePort())(t)
		addr, usePort := localfleet.LoopbackAddr(port), strings.NewReplacer("9000", fmt.Sprint(port))
		must(t, 0, os.WriteFile(filepath.Join(p.dir, c.file), []byte(usePort.Replace(c.source)), 0o600))
		program := p.startAt(addr, c.name, "sh", "-c", "exec "+usePort.Replace(c.command))
		p.expect = []string{remaining}
		p.expects(addr)
		p.awaitEndpoints()

		requests := localfleet.NewClient(h.Addresses.Listener, true).WithPath("/healthz")
		load := localfleet.StartLoad(testContext(t, waitTimeout), requests, 30)
		fromApplication := func(a localfleet.Answer) bool { return strings.Contains(a.Body, "ok") }
		mustFunc(load.First(testContext(t, waitTimeout), fromApplication))(t)
		must(t, 0, program.Signal(c.signal))
		p.awaitExit(program, c.confirmation)
		allSucceeded(t, load.Stop())
		if strings.Contains(program.Log(), "Traceback") {
			t.Errorf("%s printed a traceback:\n%s", c.name, program.Log())
		}
	}
}
