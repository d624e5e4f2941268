package mixed

import (
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// FakeEngine answers the three requests that an agent sends to Docker. Its containers are ordinary processes on the
// host's network, so a test can exercise the agent's protocol without root or a container engine.
type FakeEngine struct {
	Socket string
	events chan map[string]any // Buffered, so that an event is kept until the agent has subscribed.

	mu         sync.Mutex
	containers map[string]map[string]any // The response of GET /containers/ID/json, by ID.
}

// StartFakeEngine starts an engine without containers.
func StartFakeEngine(t *testing.T) *FakeEngine {
	t.Helper()
	dir := harness.SocketDir(t)
	e := &FakeEngine{
		Socket:     filepath.Join(must.Get(filepath.EvalSymlinks(dir))(t), "socket"),
		events:     make(chan map[string]any, 64),
		containers: make(map[string]map[string]any),
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /containers/json", e.list)
	mux.HandleFunc("GET /containers/{id}/json", e.inspect)
	mux.HandleFunc("GET /events", e.streamEvents)
	server := &httptest.Server{
		Listener: must.Get(net.Listen("unix", e.Socket))(t),
		Config:   &http.Server{Handler: mux, ReadHeaderTimeout: harness.Timeout},
	}
	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return e
}

// Add reports a running application as a new container of the service, and returns the container's ID.
func (e *FakeEngine) Add(service string, app *localfleet.Upstream) string {
	id, port := uuid.NewString(), strconv.Itoa(app.Port)
	e.mu.Lock()
	e.containers[id] = map[string]any{
		"Id":         id,
		"Name":       "/app-" + port,
		"State":      map[string]any{"Status": "running", "Pid": app.PID(), "StartedAt": time.Now()},
		"Config":     map[string]any{"Labels": map[string]string{"rollcall.service": service, "rollcall.port": port}},
		"HostConfig": map[string]any{"NetworkMode": "host"},
	}
	e.mu.Unlock()
	e.publish("start", id)
	return id
}

// Remove reports that a container has exited.
func (e *FakeEngine) Remove(id string) {
	e.mu.Lock()
	delete(e.containers, id)
	e.mu.Unlock()
	e.publish("die", id)
}

func (e *FakeEngine) publish(action, id string) {
	e.events <- map[string]any{
		"Type": "container", "Action": action, "Actor": map[string]any{"ID": id}, "timeNano": time.Now().UnixNano(),
	}
}

func (e *FakeEngine) list(w http.ResponseWriter, _ *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	summaries := []map[string]any{}
	for _, id := range slices.Sorted(maps.Keys(e.containers)) {
		labels := e.containers[id]["Config"].(map[string]any)["Labels"]
		summaries = append(summaries, map[string]any{"Id": id, "State": "running", "Labels": labels})
	}
	_ = json.NewEncoder(w).Encode(summaries) // It fails only if the agent has disconnected.
}

func (e *FakeEngine) inspect(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	details, ok := e.containers[r.PathValue("id")]
	if !ok {
		http.NotFound(w, r)
		return
	}
	_ = json.NewEncoder(w).Encode(details) // It fails only if the agent has disconnected.
}

func (e *FakeEngine) streamEvents(w http.ResponseWriter, r *http.Request) {
	for http.NewResponseController(w).Flush() == nil {
		select {
		case event := <-e.events:
			_ = json.NewEncoder(w).Encode(event) // The next flush reports a failure.
		case <-r.Context().Done():
			return
		}
	}
}
