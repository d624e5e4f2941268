// Package fakedocker answers the three requests of the Docker API that an agent sends: it lists containers, inspects
// one, and streams events. It is for tests that run without root or in virtual time, or that need an engine to misbehave.
//
// Changing a container publishes no event, so a test decides what the agent is told and when.
package fakedocker

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Object is a JSON object.
type Object = map[string]any

// Engine is the HTTP handler of a container engine. A test can register further or more specific patterns on it.
type Engine struct {
	http.ServeMux

	mu         sync.Mutex
	containers map[string]Object // The response of GET /containers/ID/json, by ID.
	events     []event           // Append-only, oldest first.
	published  chan struct{}     // Closed and replaced at each event.
}

type event struct {
	Type     string `json:"Type"`
	Action   string `json:"Action"`
	Actor    Object `json:"Actor"`
	TimeNano int64  `json:"timeNano"`
}

// New returns an engine without containers.
func New() *Engine {
	e := &Engine{containers: make(map[string]Object), published: make(chan struct{})}
	e.HandleFunc("GET /containers/json", e.list)
	e.HandleFunc("GET /containers/{id}/json", e.inspect)
	e.HandleFunc("GET /events", e.streamEvents)
	return e
}

// Add adds a running container that has just started. Its other fields are those of details, which is in the format of
// docker inspect and belongs to the engine afterwards.
func (e *Engine) Add(id, name string, pid int, details Object) {
	setFields(details, Object{
		"Id":              id,
		"Name":            "/" + name,
		"Created":         time.Now(),
		"State.Status":    "running",
		"State.Pid":       pid,
		"State.StartedAt": time.Now(),
	})
	e.mu.Lock()
	defer e.mu.Unlock()
	e.containers[id] = details
}

// Set changes fields of a container. Each key is the name of a field, such as Name or State.Paused.
func (e *Engine) Set(id string, fields Object) {
	e.mu.Lock()
	defer e.mu.Unlock()
	setFields(e.containers[id], fields)
}

func setFields(container, fields Object) {
	for path, value := range fields {
		if name, field, isNested := strings.Cut(path, "."); isNested {
			section(container, name)[field] = value
		} else {
			container[path] = value
		}
	}
}

// section returns a nested object of a container, and creates it if it is missing.
func section(container Object, name string) Object {
	nested, exists := container[name].(Object)
	if !exists {
		nested = Object{}
		container[name] = nested
	}
	return nested
}

// Remove deletes a container.
func (e *Engine) Remove(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.containers, id)
}

// Publish sends an event. The kind is "container" or "network", and id identifies an object of that kind.
func (e *Engine) Publish(kind, action, id string, attributes map[string]string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.events = append(e.events, event{kind, action, Object{"ID": id, "Attributes": attributes}, time.Now().UnixNano()})
	close(e.published)
	e.published = make(chan struct{})
}

func (e *Engine) list(w http.ResponseWriter, _ *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	summaries := []Object{}
	for _, id := range slices.Sorted(maps.Keys(e.containers)) {
		container := e.containers[id]
		created, _ := container["Created"].(time.Time)
		summaries = append(summaries, Object{
			"Id":      id,
			"Created": created.Unix(),
			"State":   section(container, "State")["Status"],
			"Labels":  section(container, "Config")["Labels"],
		})
	}
	_ = json.NewEncoder(w).Encode(summaries) // It fails only if the agent has disconnected.
}

func (e *Engine) inspect(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	container, exists := e.containers[r.PathValue("id")]
	if !exists {
		http.Error(w, `{"message":"no such container"}`, http.StatusNotFound)
		return
	}
	_ = json.NewEncoder(w).Encode(container) // It fails only if the agent has disconnected.
}

// streamEvents replays the events since the requested time, and then sends new ones. Like Podman, it does not respond
// until there is an event.
func (e *Engine) streamEvents(w http.ResponseWriter, r *http.Request) {
	seconds, err := strconv.ParseFloat(r.FormValue("since"), 64)
	if err != nil {
		http.Error(w, `{"message":"since must be a Unix time"}`, http.StatusBadRequest)
		return
	}
	since := int64(seconds * float64(time.Second))
	handled := 0
	for {
		e.mu.Lock()
		events, published := e.events[handled:], e.published
		e.mu.Unlock()
		for _, ev := range events {
			if ev.TimeNano >= since {
				// A failure to write also cancels the request.
				_ = json.NewEncoder(w).Encode(ev)
				_ = http.NewResponseController(w).Flush()
			}
		}
		handled += len(events)
		select {
		case <-published:
		case <-r.Context().Done():
			return
		}
	}
}
