//go:build clients

package registration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestClientsInWebFrameworksStopWithoutAFailedRequest(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.Service = "shop"
	h.AddEDS()
	h.AddEnvoy("grpc", "--no-retries")
	env := append(harness.InstallFrameworks(t),
		"EDS=http://"+h.Addresses.HTTP, "ROLLCALL_JOIN="+h.Addresses.Gossip, "ROLLCALL_FLEET="+h.Pool)
	p := newSampleFleet(h, t.TempDir(), env...)
	_, remaining := p.start("remaining", sampleCommands["node"]...) // It takes the requests when the others stop.

	flask := docs.CodeBlockWith(t, docs.RegistrationReference, "python", "flask")
	fastAPI := docs.CodeBlockWith(t, docs.RegistrationReference, "python", "fastapi")
	wrapped := docs.CommandsStarting(t, docs.ProgramsPage, "rollcall run --service shop")
	for _, c := range []struct {
		name, file, source, command, confirmation string
		signal                                    syscall.Signal
	}{
		{"flask", "app.py", flask, "python3 app.py", drainConfirmed, syscall.SIGTERM},
		{"fastapi", "app.py", fastAPI, "python3 app.py", drainConfirmed, syscall.SIGTERM},
		{"fastapi-interrupted", "app.py", fastAPI, "python3 app.py", drainConfirmed, syscall.SIGINT},
		{"express", "app.js", docs.CodeBlockWith(t, docs.RegistrationReference, "js", "express"), "node app.js", drainConfirmed, syscall.SIGTERM},
		{"gunicorn", "app.py", flask, wrapped[0], "drained", syscall.SIGTERM},
		{"uvicorn", "app.py", fastAPI, wrapped[1], "drained", syscall.SIGTERM},
	} {
		port := harness.FreePort(t)
		addr, usePort := localfleet.LoopbackAddr(port), strings.NewReplacer("9000", fmt.Sprint(port))
		must.NoError(t, os.WriteFile(filepath.Join(p.dir, c.file), []byte(usePort.Replace(c.source)), 0o600))
		program := p.startAt(addr, c.name, "sh", "-c", "exec "+usePort.Replace(c.command))
		p.expect = []string{remaining}
		p.expects(addr)
		p.awaitEndpoints()

		requests := localfleet.NewClient(h.Addresses.Listener, true).WithPath("/healthz")
		load := localfleet.StartLoad(harness.Context(t), requests, 30)
		fromApplication := func(a localfleet.Answer) bool { return strings.Contains(a.Body, "ok") }
		must.Get(load.First(harness.Context(t), fromApplication))(t)
		must.NoError(t, program.Signal(c.signal))
		p.awaitExit(program, c.confirmation)
		allSucceeded(t, load.Stop())
		if strings.Contains(program.Log(), "Traceback") {
			t.Errorf("%s printed a traceback:\n%s", c.name, program.Log())
		}
	}
}
