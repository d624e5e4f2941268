package e2e

import (
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// fakeEngine answers the three requests that an agent sends to Docker. Its containers are ordinary processes on the
// host's network, so a test can exercise the agent's protocol without root or a container engine.
type fakeEngine struct {
	socket string
	events chan map[string]any // Buffered, so that an event is kept until the agent has subscribed.

	mu         sync.Mutex
	containers map[string]map[string]any // The response of GET /containers/ID/json, by ID.
}

func startFakeEngine(t *testing.T) *fakeEngine {
	t.Helper()
	// The path of t.TempDir can exceed the length limit of a Unix socket's address.
	dir := mustFunc(os.MkdirTemp(sharedDir, "engine"))(t)
	e := &fakeEngine{
		socket:     filepath.Join(mustFunc(filepath.EvalSymlinks(dir))(t), "socket"),
		events:     make(chan map[string]any, 64),
		containers: make(map[string]map[string]any),
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /containers/json", e.list)
	mux.HandleFunc("GET /containers/{id}/json", e.inspect)
	mux.HandleFunc("GET /events", e.streamEvents)
	server := &httptest.Server{
		Listener: mustFunc(net.Listen("unix", e.socket))(t),
		Config:   &http.Server{Handler: mux, ReadHeaderTimeout: waitTimeout},
	}
	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return e
}

// add reports a running application as a new container of the service, and returns the container's ID.
func (e *fakeEngine) add(service string, app *localfleet.Upstream) string {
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

// remove reports that a container has exited.
func (e *fakeEngine) remove(id string) {
	e.mu.Lock()
	delete(e.containers, id)
	e.mu.Unlock()
	e.publish("die", id)
}

func (e *fakeEngine) publish(action, id string) {
	e.events <- map[string]any{
		"Type": "container", "Action": action, "Actor": map[string]any{"ID": id}, "timeNano": time.Now().UnixNano(),
	}
}

func (e *fakeEngine) list(w http.ResponseWriter, _ *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	summaries := []map[string]any{}
	for _, id := range slices.Sorted(maps.Keys(e.containers)) {
		labels := e.containers[id]["Config"].(map[string]any)["Labels"]
		summaries = append(summaries, map[string]any{"Id": id, "State": "running", "Labels": labels})
	}
	_ = json.NewEncoder(w).Encode(summaries) // It fails only if the agent has disconnected.
}

func (e *fakeEngine) inspect(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	details, ok := e.containers[r.PathValue("id")]
	if !ok {
		http.NotFound(w, r)
		return
	}
	_ = json.NewEncoder(w).Encode(details) // It fails only if the agent has disconnected.
}

func (e *fakeEngine) streamEvents(w http.ResponseWriter, r *http.Request) {
	for http.NewResponseController(w).Flush() == nil {
		select {
		case event := <-e.events:
			_ = json.NewEncoder(w).Encode(event) // The next flush reports a failure.
		case <-r.Context().Done():
			return
		}
	}
}
