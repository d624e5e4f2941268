package containers

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/crashloop"
)

// Podman sends no event when it begins to stop a container, so the watcher polls for that. A request costs Podman about 2 ms of
// CPU time for each container, and podmanPollSpacing limits the total to about 5% of a core.
const (
	podmanPollInterval = 200 * time.Millisecond
	podmanPollSpacing  = 40 * time.Millisecond
)

// podmanState is a container's state in Podman's own API. Its Docker API lacks StoppedByUser, and since Podman 5.6 shows the
// status "stopping" as "running".
type podmanState struct {
	Status string `json:"Status"`
	// Set by podman stop, but also by podman kill with any signal, until the next start. Podman 4.3 does not report it.
	StoppedByUser bool `json:"StoppedByUser"`
}

// podmanStops finds out which containers Podman stops on request.
type podmanStops struct {
	isUnavailable bool // The engine is not Podman, or a proxy in front of it refuses Podman's own API.
	// The containers that have survived podman kill, as a reload does, so that StoppedByUser says nothing about their exit.
	survivors map[string]bool
}

// readState returns false if the engine does not answer. The next poll repeats the request.
func (p *podmanStops) readState(ctx context.Context, engine engineClient, id string) (podmanState, bool) {
	if p.isUnavailable {
		return podmanState{}, false
	}
	var response struct {
		State podmanState `json:"State"`
	}
	// Podman's own API requires a version, and accepts an old one.
	err := engine.getJSON(ctx, "/v4.0.0/libpod/containers/"+id+"/json", nil, maxInspectBytes, &response)
	if refusal, ok := errors.AsType[responseError](err); ok {
		p.isUnavailable = refusal.status < 500 && !refusal.isFromPodman
	}
	return response.State, err == nil
}

// nextPodmanPoll returns a channel that receives when the next poll is due, or nil if there will be none.
func (w *watcher) nextPodmanPoll() <-chan time.Time {
	if w.podman.isUnavailable {
		return nil
	}
	return time.After(max(podmanPollInterval, time.Duration(len(w.watched))*podmanPollSpacing))
}

// pollPodman marks the containers that Podman is stopping. After a failure it leaves the rest to the next poll, so that an
// engine that hangs delays events by one timeout at most.
func (w *watcher) pollPodman(ctx context.Context) {
	for id := range w.watched {
		askedAt := time.Now()
		state, ok := w.podman.readState(ctx, w.engine, id)
		if !ok {
			return
		}
		if state.Status == "stopping" {
			w.sendChange(ctx, func(t *containerTable) { t.recordStopping(id, askedAt, time.Now()) })
		}
		if state.Status == "running" {
			w.podman.survivors[id] = state.StoppedByUser
		}
	}
}

// forgetRemoved forgets the survivors that are not in the list of all containers.
func (p *podmanStops) forgetRemoved(list []containerSummary) {
	kept := make(map[string]bool)
	for _, c := range list {
		if p.survivors[c.ID] {
			kept[c.ID] = true
		}
	}
	p.survivors = kept
}

// onProcessExit asks at once why a container has exited, because --rm or a restart erases the answer before Podman's event
// has been handled.
func (w *watcher) onProcessExit(ctx context.Context, id string) {
	if at := time.Now(); w.wasStoppedByPodman(ctx, id) {
		w.sendChange(ctx, func(t *containerTable) { t.recordStop(id, at) })
	}
}

// wasStoppedByPodman reports whether the exit of a container was requested. An application can exit between two polls.
func (w *watcher) wasStoppedByPodman(ctx context.Context, id string) bool {
	state, _ := w.podman.readState(ctx, w.engine, id)
	return state.StoppedByUser && !w.podman.survivors[id]
}

// isOrderlyPodmanExit reports whether e is Podman's event about an exit whose code is not that of a crash. If Podman has removed
// the container, or fails to inspect it because it is doing so, that is the only remaining sign of a stop.
func (e event) isOrderlyPodmanExit() bool {
	code, err := strconv.Atoi(e.Actor.Attributes["containerExitCode"])
	return (e.Action == "die" || e.Action == "died") && err == nil && !crashloop.IsCrash(code)
}
