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
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseClientsInWebFrameworksStopWithoutAFailedRequest(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.Service = "shop"
	h.AddEDS()
	h.AddEnvoy("grpc", "--no-retries")
	env := append(harness.InstallFrameworks(t),
		"EDS=http://"+h.Addresses.HTTP, "ROLLCALL_JOIN="+h.Addresses.Gossip, "ROLLCALL_FLEET="+h.Pool)
	p := newSampleFleet(h, t.TempDir(), env...)
	_, remaining := p.start("remaining", sampleCommands["node"]...) // It takes the requests when the others stop.

	const flask, fastAPI, express = "shop_flask.py", "shop_fastapi.py", "shop_express.js"
	wrapped := docs.CommandsStarting(t, docs.ApplicationsPage, "rollcall run --service shop")
	for _, c := range []struct {
		name, sample, file, command, confirmation string
		signal                                    syscall.Signal
	}{
		{"flask", flask, flask, "python3 " + flask, drainConfirmed, syscall.SIGTERM},
		{"fastapi", fastAPI, fastAPI, "python3 " + fastAPI, drainConfirmed, syscall.SIGTERM},
		{"fastapi-interrupted", fastAPI, fastAPI, "python3 " + fastAPI, drainConfirmed, syscall.SIGINT},
		{"express", express, express, "node " + express, drainConfirmed, syscall.SIGTERM},
		{"gunicorn", flask, "app.py", wrapped[0], "drained", syscall.SIGTERM},
		{"uvicorn", fastAPI, "app.py", wrapped[1], "drained", syscall.SIGTERM},
	} {
		port := harness.FreePort(t)
		addr, usePort := localfleet.LoopbackAddr(port), strings.NewReplacer("9000", fmt.Sprint(port))
		source := string(harness.ReadFile(t, filepath.Join("examples/programs", c.sample)))
		must.NoError(t, os.WriteFile(filepath.Join(p.dir, c.file), []byte(usePort.Replace(source)), 0o600))
		program := p.startAt(addr, c.name, "sh", "-c", "exec "+usePort.Replace(c.command))
		p.expect = []string{remaining}
		p.expects(addr)
		p.awaitEndpoints()

		requests := testfleet.NewClient(h.Addresses.Listener, true).WithPath("/healthz")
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
