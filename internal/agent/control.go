package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
)

// Limits and timing of the control socket.
const (
	maxControlConnections = 256
	progressDelay         = time.Second // Progress is only reported after this delay, because most drains finish sooner.
	controlIOTimeout      = 5 * time.Second
)

// MaxDrainDuration is the largest value allowed for the durations among the parameters of POST /drain/CONTAINER.
const MaxDrainDuration = 24 * time.Hour

// The query parameters of POST /drain/CONTAINER.
const (
	ParamWait        = "wait" // Maximum time to wait for clients.
	ParamStopTimeout = "ends" // Time that the container then has to exit before it is killed.
	// Maximum time to wait for a new container of the same service. Without it, that wait counts towards ParamWait.
	ParamStartTimeout = "start"
	ParamForce        = "force" // If true, the state of new containers is ignored.
)

// Progress is one JSON line of the response to POST /drain/CONTAINER, where CONTAINER is a full ID. If the client
// disconnects before the last line, the endpoints go back into service.
type Progress struct {
	Blockers []string `json:"behind,omitempty"` // Descriptions of the clients that may still have requests in flight.
	// Done marks the last line: the container may be stopped. If Blockers is not empty, the drain timed out.
	Done      bool `json:"done,omitempty"`
	Cancelled bool `json:"undone,omitempty"` // Marks the last line: another request cancelled the drain.
	// On the Done line: descriptions of missing clients, such as a cut-off Envoy, that were not waited for.
	Warnings []string `json:"warnings,omitempty"`
}

// controlHandler serves the control socket, through which `rollcall stop` drains a container before it stops it. To
// drain a container is to have clients send it no new requests, and to wait for those in flight.
//
// POST /drain/CONTAINER starts the drain and streams Progress lines until it is safe to stop the container. DELETE
// cancels the drain. GET /status and GET /containers/CONTAINER are described in status.go. No request can make the
// agent change a container.
type controlHandler struct{ table *endpointTable }

// serveControl serves the control socket until ctx is done.
func (t *endpointTable) serveControl(ctx context.Context, listener net.Listener) {
	c := controlHandler{t}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /drain/{container}", c.handleDrain)
	mux.HandleFunc("DELETE /drain/{container}", c.handleUndrain)
	mux.HandleFunc("GET /status", c.handleStatus)
	mux.HandleFunc("GET /containers/{container}", c.handleContainerStatus)
	mux.HandleFunc("GET /service", c.handleServiceStatus)
	server := &http.Server{
		Handler:           mux,
		ReadHeaderTimeout: controlIOTimeout,
		IdleTimeout:       controlIOTimeout,
		MaxHeaderBytes:    4 << 10,
		BaseContext:       func(net.Listener) context.Context { return ctx },
	}
	var closing sync.WaitGroup
	defer closing.Wait()
	closing.Go(func() {
		<-ctx.Done()
		shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
		defer cancel()
		_ = server.Shutdown(shutdownCtx) // Requests are cancelled together with ctx.
	})
	if err := server.Serve(netutil.LimitListener(listener, maxControlConnections)); !errors.Is(err,
		http.ErrServerClosed) {
		t.opts.Logger.Warn("control socket failed; rollcall stop can no longer reach this agent", "err", err)
	}
}

// handleDrain drains a container's endpoints and streams progress until no client has a request in flight there.
func (c controlHandler) handleDrain(w http.ResponseWriter, r *http.Request) {
	wait, err := durationParam(r, ParamWait)
	stopTimeout, stopErr := durationParam(r, ParamStopTimeout)
	startTimeout, startErr := wait, error(nil)
	hasStartTimeout := r.URL.Query().Has(ParamStartTimeout)
	if hasStartTimeout {
		startTimeout, startErr = durationParam(r, ParamStartTimeout)
	}
	if err := errors.Join(err, stopErr, startErr); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	id, deadline := r.PathValue("container"), time.Now().Add(wait)
	force := r.URL.Query().Get(ParamForce) == "true"
	// The table may be out of date, but a forced drain can still use the endpoints that it has.
	if err := c.table.refreshContainers(r.Context()); err != nil && !(force && c.table.hasContainer(id)) {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	if !force {
		if err := c.awaitReplacement(r.Context(), id, startTimeout); err != nil {
			if errors.Is(err, errNotInServiceYet) { // This tells the caller that waiting longer may help.
				w.Header().Set("Retry-After", "0")
			}
			http.Error(w, err.Error()+" (rollcall stop --yes skips this check)", http.StatusConflict)
			return
		}
	}
	if hasStartTimeout {
		deadline = time.Now().Add(wait)
	}
	d := c.table.startDrain(id)
	if d == nil {
		http.Error(w, "it has no endpoint", http.StatusNotFound)
		return
	}
	// If the caller was told to go ahead, the drain lasts while it stops the container. Otherwise nobody will stop it.
	if c.streamProgress(r.Context(), d, deadline, progressWriter{w, http.NewResponseController(w)}) {
		c.table.scheduleUndo(d, stopTimeout)
	} else {
		c.table.cancelDrain(d)
	}
}

// awaitReplacement waits until the newest container of the same service as container id is in service, so that it can
// take over the traffic. It returns an error if that container has failed, or is not in service within the timeout.
func (c controlHandler) awaitReplacement(ctx context.Context, id string, timeout time.Duration) error {
	// newSince is computed only once. Otherwise a container that never passes its check would stop being new during the
	// wait.
	newSince, deadline := time.Now().Add(-containers.RecentStart), time.Now().Add(timeout)
	ticker := time.NewTicker(openconns.PollInterval)
	defer ticker.Stop()
	for {
		err := c.table.checkReplacementReady(id, newSince)
		if !errors.Is(err, errNotInServiceYet) || time.Now().After(deadline) {
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// streamProgress writes the progress of d until no client has a request in flight or the deadline passes. It reports
// whether it wrote the final Done line successfully.
func (c controlHandler) streamProgress(
	ctx context.Context,
	d *containerDrain,
	deadline time.Time,
	out progressWriter,
) bool {
	if out.write(nil) != nil {
		return false
	}
	ticker := time.NewTicker(openconns.PollInterval)
	defer ticker.Stop()
	began, reported := time.Now(), []string(nil)
	for ctx.Err() == nil {
		list, active := c.table.drainingEndpoints(d)
		blockers, now := d.blockers(list), time.Now()
		isDrained := len(blockers) == 0 && !d.isClosing(list, now)
		switch {
		case !active:
			_ = out.write(Progress{Cancelled: true})
			return false
		case isDrained, now.After(deadline):
			return out.write(Progress{Blockers: blockers, Done: true, Warnings: c.table.drainWarnings(d)}) == nil
		case len(blockers) > 0 && now.Sub(began) > progressDelay && !slices.Equal(blockers, reported):
			reported = blockers
			if out.write(Progress{Blockers: blockers}) != nil {
				return false
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	return false
}

// handleUndrain puts a container's endpoints back into service when it will not be stopped after all.
func (c controlHandler) handleUndrain(w http.ResponseWriter, r *http.Request) {
	d := c.table.findDrain(r.PathValue("container"))
	if d == nil {
		http.Error(w, "it is not drained", http.StatusNotFound)
		return
	}
	c.table.cancelDrain(d)
	w.WriteHeader(http.StatusNoContent)
}

func durationParam(r *http.Request, name string) (time.Duration, error) {
	text := r.URL.Query().Get(name)
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 || d > MaxDrainDuration {
		return 0, fmt.Errorf("%s is %.40q: want a duration of at most %s", name, text, MaxDrainDuration)
	}
	return d, nil
}

// progressWriter writes JSON lines and flushes each one.
type progressWriter struct {
	http.ResponseWriter
	controller *http.ResponseController
}

// write writes v as one line. If v is nil, it only sends the response headers.
func (p progressWriter) write(v any) error {
	if err := p.controller.SetWriteDeadline(time.Now().Add(controlIOTimeout)); err != nil {
		return err
	}
	if v != nil {
		if err := json.NewEncoder(p).Encode(v); err != nil {
			return err
		}
	}
	return p.controller.Flush()
}
