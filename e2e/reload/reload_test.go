package reload

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// reloadable is a fleet whose Envoy accepts reloads without systemd.
type reloadable struct {
	*harness.Fleet
	socket, config string
	binary         string // The rollcall that start runs. The default is the current build.
	supervisor     *localfleet.Process
}

// newReloadable starts an EDS server, but no Envoy yet.
func newReloadable(t *testing.T) *reloadable {
	dir := harness.SocketDir(t)
	r := &reloadable{Fleet: harness.New(t), socket: filepath.Join(dir, "reload"), config: filepath.Join(dir, "envoy.yaml")}
	r.AddEDS()
	return r
}

// addresses returns the settings for the fleet's addresses.
func (r *reloadable) addresses() string {
	a := r.Addresses
	return fmt.Sprintf("eds: %s\nserver: %s\nlisten: %s\nadmin: %s\n", a.XDS, a.HTTP, a.Listener, a.Admin)
}

func (r *reloadable) configure(settings string) {
	must.NoError(r.T, os.WriteFile(r.config, []byte(settings), 0o600))
}

func (r *reloadable) start(settings string) {
	r.configure(settings)
	r.supervisor = harness.Start(r.T, localfleet.Command{
		Name: "envoy",
		Path: cmp.Or(r.binary, harness.Binary),
		Args: []string{"envoy", "run", "--config", r.config, "--reload-socket", r.socket},
		Env:  []string{"ENVOY=" + harness.EnvoyPath},
	})
}

// startEchoing starts a dynamic Envoy with an application that accepts WebSockets, and returns the registering process.
func (r *reloadable) startEchoing(settings string) *localfleet.Process {
	app := httptest.NewServer(http.HandlerFunc(harness.Echo))
	r.T.Cleanup(app.Close)
	registrar := r.StartRollcall(r.T.TempDir(), "register", "--service", r.Service, "--address", app.Listener.Addr().String(),
		"--join", r.Addresses.Gossip, "--fleet", r.Pool, "--drain-timeout", "5m")
	r.start(r.addresses() + "dynamic: true\n" + settings)
	harness.AwaitLog(r.T, r.supervisor, "its admin interface is at http://"+r.Addresses.Admin)
	r.AwaitHealthyCount(r.Service, 1)
	return registrar
}

func (r *reloadable) reload(wantCode int) (output string) {
	r.T.Helper()
	code, output := harness.Rollcall(r.T, "envoy", "reload", "--reload-socket", r.socket)
	if code != wantCode {
		r.T.Fatalf("the reload exits with %d, want %d: %s\n%s", code, wantCode, output, r.supervisor.Tail(20))
	}
	if log := r.supervisor.Log(); strings.Contains(log, "is already in use") {
		r.T.Errorf("a reload warns of the ports that it shares:\n%s", log)
	}
	return output
}

func (r *reloadable) awaitClosed(address string) {
	r.Eventually("the listener closes", func(context.Context) error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return nil
		}
		defer conn.Close()
		return fmt.Errorf("%s accepts connections", conn.RemoteAddr())
	})
}

func TestWaitsAndDrainsIncludeTheOldEnvoy(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	registrar := r.startEchoing("")
	oldEnvoy := harness.ChildOf(t, harness.ChildOf(t, r.supervisor.PID()))
	ws := r.OpenWebSocket(r.Service)
	r.reload(0)
	must.NoError(t, r.Admin.Ready(harness.Context(t))) // The old Envoy would say that it drains.
	r.Rollcall("status")
	r.Rollcall("route", "set", "a.example.org", r.Service, "--wait")

	must.NoError(t, syscall.Kill(oldEnvoy, syscall.SIGSTOP))
	waiting := r.StartRollcall(t.TempDir(), "route", "set", "b.example.org", r.Service, "--wait", "--server", r.Addresses.HTTP)
	requireRunning(t, waiting, "the old Envoy lacks the route")
	must.NoError(t, syscall.Kill(oldEnvoy, syscall.SIGCONT))
	harness.AwaitExit(t, waiting, 0)

	must.NoError(t, registrar.Signal(syscall.SIGTERM))
	r.AwaitHealthyCount(r.Service, 0)
	requireRunning(t, registrar, "the old Envoy has a request")
	must.NoError(t, ws.Ping())
	must.NoError(t, ws.Close())
	harness.AwaitExit(t, registrar, 0)
	r.awaitGone("the old Envoy exits", oldEnvoy)
}

func (r *reloadable) awaitGone(what string, pid int) {
	r.Eventually(what, func(context.Context) error {
		if syscall.Kill(pid, 0) == nil {
			return fmt.Errorf("process %d exists", pid)
		}
		return nil
	})
}

// requireRunning watches a process for longer than it needs to finish if nothing holds it up.
func requireRunning(t *testing.T, p *localfleet.Process, reason string) {
	t.Helper()
	select {
	case <-p.Done():
		t.Fatalf("the command has finished although %s:\n%s", reason, p.Log())
	case <-time.After(3 * time.Second):
	}
}

func TestFiveOldEnvoysKeepTheirConnectionsUntilASecondSignal(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	r.startEchoing("shutdown-timeout: 1h")
	var sockets []harness.WebSocket
	for range 6 {
		sockets = append(sockets, r.OpenWebSocket(r.Service))
		r.reload(0)
	}
	if sockets[0].Ping() == nil {
		t.Error("the oldest of six old Envoys still serves")
	}
	r.Rollcall("status")
	must.NoError(t, r.supervisor.Signal(syscall.SIGTERM))
	r.awaitClosed(r.Addresses.Listener)
	for _, ws := range sockets[1:] {
		must.NoError(t, ws.Ping())
	}
	must.NoError(t, r.supervisor.Signal(syscall.SIGTERM))
	harness.AwaitExit(t, r.supervisor, 0)
}

func TestSupervisorAndEnvoyExitTogether(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	r.start(r.addresses() + "api: pigeon")
	harness.AwaitExit(t, r.supervisor, 2)

	r.startEchoing("")
	must.NoError(t, r.supervisor.Signal(syscall.SIGKILL))
	r.awaitClosed(r.Addresses.Listener)
	r.awaitClosed(r.Addresses.Admin)

	r.start(r.addresses())
	harness.AwaitLog(t, r.supervisor, "Envoy takes requests")
	must.NoError(t, syscall.Kill(harness.ChildOf(t, harness.ChildOf(t, r.supervisor.PID())), syscall.SIGKILL))
	harness.AwaitExit(t, r.supervisor, 1)
}

func TestTwoSupervisorsDoNotShareAnAdminPort(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	r.startEchoing("")
	r.socket += "2"
	r.start(r.addresses())
	harness.AssertContains(t, harness.AwaitExit(t, r.supervisor, 1), "--admin "+r.Addresses.Admin+" is in use")
}

func TestCertificateProblemsOutlastReloadsUntilTheyAreFixed(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	sites := r.NewHTTPS()
	sites.Issue("shop.example.org")
	r.startEchoing("")
	settings := r.addresses() + "dynamic: true\ntls-dir: " + sites.LiveDir()
	r.configure(settings + "-mistyped")
	r.reload(1)
	harness.AssertContains(t, r.supervisor.Log(), "would have no certificate", "reload failed")

	broken := filepath.Join(sites.LiveDir(), "broken.crt")
	must.NoError(t, os.WriteFile(broken, nil, 0o600))
	r.configure(settings)
	must.NoError(t, r.supervisor.Signal(syscall.SIGHUP))
	r.AwaitOutput(5, []string{"broken.crt"}, "status")
	r.reload(0)
	_, status := harness.Rollcall(t, "status", "--server", r.Addresses.HTTP)
	harness.AssertContains(t, status, "broken.crt")

	must.NoError(t, os.Remove(broken))
	r.reload(0)
	r.AwaitOutput(0, nil, "status")
}

func TestEnvoyWithoutAnAdminInterfaceIsNotReplaced(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	r.start("log-level: info\nbootstrap: " + r.WriteYAML("bare.yaml", map[string]any{"node": map[string]any{"id": "bare"}}))
	harness.AwaitLog(t, r.supervisor, "starting main dispatch loop")
	r.configure(r.addresses())
	r.reload(1)
	harness.AwaitLog(t, r.supervisor, "restart it instead")
}

func TestReloadCorrectsAnEnvoyThatWaitsForTheWrongServer(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	right := r.addresses() + "dynamic: true"
	r.start(strings.Replace(right, r.Addresses.XDS, r.Addresses.HTTP, 1))
	harness.AwaitLog(t, r.supervisor, "accepts no connections until an EDS server has configured it")
	r.AwaitHealthyCount("xds_cluster", 1) // The admin interface works in the meantime.
	r.configure(right)
	r.reload(0)
	must.NoError(t, r.Admin.Ready(harness.Context(t)))
}

func TestServiceWithoutEndpointsDoesNotPreventAReload(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	r.start(r.addresses())
	for _, api := range envoy.APIs() {
		settings := r.addresses() + "api: " + string(api)
		if api == envoy.REST {
			settings = strings.Replace(settings, r.Addresses.XDS, r.Addresses.HTTP, 1)
		}
		harness.AwaitLog(t, r.supervisor, "Envoy takes requests")
		r.configure(settings)
		r.reload(0)
	}
}

func TestOwnBootstrapIsReloadedOnlyIfItWorks(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	r.StartEchoUpstream(time.Second)
	file := filepath.Join(t.TempDir(), "bootstrap.yaml")
	write := func(eds, listen string) {
		_, text := harness.Rollcall(t, "envoy", "bootstrap", "--dynamic", "--eds", eds, "--listen", listen, "--admin", r.Addresses.Admin)
		must.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	}
	write(r.Addresses.XDS, r.Addresses.Listener)
	r.start("bootstrap: " + file)
	r.Eventually("Envoy is ready", r.Admin.Ready)
	r.AwaitHealthyCount(r.Service, 1)
	ws := r.OpenWebSocket(r.Service)
	r.reload(0)

	write(r.Addresses.XDS, r.Addresses.HTTP) // The port is in use.
	harness.AssertContains(t, r.reload(1), "lacks a part of its configuration")
	write(r.Addresses.HTTP, r.Addresses.Listener)
	harness.AssertContains(t, r.reload(1), "check its EDS servers")
	must.NoError(t, ws.Ping())
	must.NoError(t, r.Admin.Ready(harness.Context(t)))
	r.OpenWebSocket(r.Service)
}

func TestWrapperScriptWithItsOwnDrainTimeServesButCannotReload(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	wrapper := filepath.Join(t.TempDir(), "envoy")
	must.NoError(t, harness.WriteScript(wrapper, fmt.Appendf(nil, "#!/bin/sh\nexec '%s' \"$@\" --drain-time-s 30\n", harness.EnvoyPath)))
	r.startEchoing("envoy: " + wrapper)
	harness.AwaitLog(t, r.supervisor, "this Envoy cannot be reloaded")
	ws := r.OpenWebSocket(r.Service)

	r.configure(r.addresses() + "dynamic: true\n")
	r.reload(1)
	harness.AwaitLog(t, r.supervisor, "restart it instead")
	must.NoError(t, ws.Ping())
}

func TestWrapperScriptThatAddsToTheBootstrapKeepsTheAdminSocket(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	wrapper := filepath.Join(t.TempDir(), "envoy")
	script := "#!/bin/sh\nexec '%s' \"$@\" --config-yaml 'stats_flush_interval: 1s'\n"
	must.NoError(t, harness.WriteScript(wrapper, fmt.Appendf(nil, script, harness.EnvoyPath)))
	r.startEchoing("envoy: " + wrapper)
	r.reload(0)
	r.assertOnlySocketAcceptsChanges()
}
