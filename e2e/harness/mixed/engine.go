package mixed

import (
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/fakedocker"
)

// FakeEngine serves a [fakedocker.Engine] on a Unix socket. Its containers are ordinary processes on the host's
// network, so a test can exercise the agent's protocol without root or a container engine.
type FakeEngine struct {
	Socket string
	docker *fakedocker.Engine
}

// StartFakeEngine starts an engine without containers.
func StartFakeEngine(t *testing.T) *FakeEngine {
	t.Helper()
	dir := must.Get(filepath.EvalSymlinks(harness.SocketDir(t)))(t)
	e := &FakeEngine{Socket: filepath.Join(dir, "socket"), docker: fakedocker.New()}
	server := &httptest.Server{
		Listener: must.Get(net.Listen("unix", e.Socket))(t),
		Config:   &http.Server{Handler: e.docker, ReadHeaderTimeout: harness.Timeout},
	}
	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return e
}

// Add reports a running application as a new container of the service, and returns the container's ID. moreLabels
// alternates between names and values.
func (e *FakeEngine) Add(service string, app *localfleet.Upstream, moreLabels ...string) string {
	id, port := uuid.NewString(), strconv.Itoa(app.Port)
	labels := map[string]string{"rollcall.service": service, "rollcall.port": port}
	for label := range slices.Chunk(moreLabels, 2) {
		labels[label[0]] = label[1]
	}
	e.docker.Add(id, "app-"+port, app.PID(), fakedocker.Object{
		"Config":     fakedocker.Object{"Labels": labels},
		"HostConfig": fakedocker.Object{"NetworkMode": "host"},
	})
	e.docker.Publish("container", "start", id, nil)
	return id
}

// AddOnRandomPort is like Add, for a container with this name whose published port the engine has picked.
func (e *FakeEngine) AddOnRandomPort(service, name string, app *localfleet.Upstream) string {
	id := uuid.NewString()
	bindings := []fakedocker.Object{{"HostIp": "0.0.0.0", "HostPort": strconv.Itoa(app.Port)}}
	e.docker.Add(id, name, app.PID(), fakedocker.Object{
		"Config":          fakedocker.Object{"Labels": map[string]string{"rollcall.service": service}},
		"NetworkSettings": fakedocker.Object{"Ports": fakedocker.Object{"8080/tcp": bindings}},
	})
	e.docker.Publish("container", "start", id, nil)
	return id
}

// Remove reports that a container has exited.
func (e *FakeEngine) Remove(id string) {
	e.docker.Remove(id)
	e.docker.Publish("container", "die", id, nil)
}

// AddCrashLoop reports a container that has been restarted three times, and has just crashed again.
func (e *FakeEngine) AddCrashLoop(service, name string) {
	const restarts = 3
	id := uuid.NewString()
	attributes := map[string]string{"rollcall.service": service, "name": name, "exitCode": "1"}
	e.docker.Add(id, name, 0, fakedocker.Object{"Config": fakedocker.Object{"Labels": attributes}, "RestartCount": restarts})
	for range 1 + restarts {
		e.docker.Publish("container", "start", id, attributes)
		e.docker.Publish("container", "die", id, attributes)
	}
}
