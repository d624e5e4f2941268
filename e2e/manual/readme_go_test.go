package manual

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReadmeAndManualShowTheSameGoProgram(t *testing.T) {
	harness.Parallel(t)
	if docs.CodeBlockWith(t, docs.Readme, "go", "hello") != docs.CodeBlockWith(t, docs.ApplicationsPage, "go", "hello") {
		t.Errorf("the programs in README.md and %s differ", docs.ApplicationsPage)
	}
}

// Every machine is a network namespace with a machine directory of its own, so the default ports are private.
func TestReadmeGoProgramRegistersOnASecuredFleetAndIsDrainedFromGo(t *testing.T) {
	harness.Parallel(t)
	const server, web, desk, laptop = "10.0.0.5", "10.0.0.7", "10.0.0.9", "10.0.0.10"
	j := lan.New(t, server, web, desk, laptop)
	hello := docs.BuildGoProgram(t, docs.Readme, "WithMachine")
	drain := docs.BuildGoProgram(t, docs.ApplicationsPage, "Machine: true") + " myservice "

	j.StartFirstServer(server, "rollcall eds --ip "+server)
	j.Script(web, j.Script(server, "rollcall invite")+" --region eu --zone eu-1")
	j.Script(desk, j.Script(server, "rollcall invite --role operator"))
	for _, host := range []string{web, desk} {
		file := filepath.Join(j.JoinedDir(host), "machine.yaml")
		edited := textfiletest.Variants("# Checked by Ann.\n\n" + string(harness.ReadFile(t, file)))["Notepad"]
		must.NoError(t, os.WriteFile(file, []byte(edited), 0o600))
	}
	caller := testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, false, j.Dialer(server)).WithHost("myservice")
	defer caller.Close()
	isServed := throughEnvoy(caller, http.StatusOK, "hello\n")
	isDrained := throughEnvoy(caller, http.StatusServiceUnavailable, "no healthy upstream")
	proxy := j.StartOn(server, "rollcall envoy run --dynamic")
	app := j.StartOn(web, hello+" -listen "+web+":9001")
	must.NoError(t, proxy.Await(harness.Context(t), isServed))
	harness.AwaitLog(t, app, "endpoint in service")
	j.AssertOutput(server, "rollcall hosts myservice", web+":9001", "eu-1")

	j.RequireResult(desk, hello, "role operator, which cannot register", "exit code 1")
	j.RequireResult(web, drain+web+":9001", "operator", "exit code 1")
	j.RequireResult(desk, drain+web+":9010", ":9010", "exit code 1")
	must.NoError(t, isServed(harness.Context(t)))

	// Drain has waited for Envoy, so the very next request must find no endpoint.
	j.Script(desk, drain+web+":9001")
	must.NoError(t, isDrained(harness.Context(t)))
	j.Script(desk, "rollcall undo myservice "+web+":9001")
	must.NoError(t, proxy.Await(harness.Context(t), isServed))
	must.NoError(t, app.Stop(harness.Context(t)))
	harness.AssertContains(t, app.Log(), "drained")

	// The same programs work on a machine that has not joined.
	j.StartOn(laptop, "rollcall eds")
	harness.AwaitLog(t, j.StartOn(laptop, hello), "registered service=myservice address=127.0.0.1:9001")
	j.AwaitOutput(laptop, drain+"127.0.0.1:9001 && rollcall overrides", "deploy")
}
