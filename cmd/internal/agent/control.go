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

	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
)

// Limits and timing of the control socket.
const (
	maxConnections = 256
	quietFor       = time.Second // Progress is only reported after this delay, because most drains finish sooner.
	writeWait      = 5 * time.Second
)

// MaxDrainDuration is the largest value allowed for either parameter of POST /drain/CONTAINER.
const MaxTime = 24 * time.Hour

// The query parameters of POST /drain/CONTAINER.
const (
	ParamWait = "wait" // Maximum time to wait for clients.
	ParamEnds = "ends" // Time that the container then has to exit before it is killed.
)

// Progress is one JSON line of the response to POST /drain/CONTAINER, where CONTAINER is a full ID. If the client
// disconnects before the last line, the endpoints go back into service.
type Progress struct {
	Behind []string `json:"behind,omitempty"` // Descriptions of the clients that may still have requests in flight.
	// Marks the last line: the container may be stopped. If Behind is not empty, the drain timed out.
	Done   bool `json:"done,omitempty"`
	Undone bool `json:"undone,omitempty"` // Marks the last line: another request cancelled the drain.
}

// controlHandler serves the requests of rollcall stop. No request here can make the agent change a container.
type control struct{ table *table }

// serveControl serves the control socket until ctx is done.
func (t *table) serveControl(ctx context.Context, listener net.Listener) {
	c := control{t}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /drain/{container}", c.drain)
	mux.HandleFunc("DELETE /drain/{container}", c.undrain)
	server := &http.Server{
		Handler: mux, ReadHeaderTimeout: writeWait, IdleTimeout: writeWait, MaxHeaderBytes: 4 << 10,
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	var closing sync.WaitGroup
	defer closing.Wait()
	closing.Go(func() {
		<-ctx.Done()
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveWithin)
		defer cancel()
		_ = server.Shutdown(ending) // Requests are cancelled together with ctx.
	})
	if err := server.Serve(netutil.LimitListener(listener, maxConnections)); !errors.Is(err, http.ErrServerClosed) {
		t.opts.Logger.Warn("rollcall stop does not reach this agent any more", "err", err)
	}
}

// handleDrain drains a container's endpoints and streams progress until no client has a request in flight there.
func (c control) drain(w http.ResponseWriter, r *http.Request) {
	wait, err := duration(r, ParamWait)
	ends, wrong := duration(r, ParamEnds)
	if err := errors.Join(err, wrong); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	id, end := r.PathValue("container"), time.Now().Add(wait)
	if err := c.await(r.Context(), id, end); err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	d := c.table.drain(id)
	if d == nil {
		http.Error(w, "it has no endpoint", http.StatusNotFound)
		return
	}
	if c.follow(r.Context(), d, end, progress{w, http.NewResponseController(w)}) {
		c.table.keep(d, ends)
	} else {
		c.table.undrain(d)
	}
}

// awaitReplacement waits until no newly started container of the same service is still out of service. It returns an
// error if that has not happened by the deadline.
func (c control) await(ctx context.Context, id string, end time.Time) error {
	if err := c.table.look(ctx); err != nil {
		return err
	}
	look := time.NewTicker(openconns.Every)
	defer look.Stop()
	for {
		err := c.table.before(id)
		if err == nil || time.Now().After(end) {
			return err
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// streamProgress writes the progress of d until no client has a request in flight or the deadline passes. It reports
// whether it wrote the final Done line successfully.
func (c control) follow(ctx context.Context, d *drain, end time.Time, out progress) bool {
	if out.write(nil) != nil {
		return false
	}
	look := time.NewTicker(openconns.Every)
	defer look.Stop()
	began, told := time.Now(), []string(nil)
	for ctx.Err() == nil {
		list, drains := c.table.leaving(d)
		behind, now := d.waits(list), time.Now()
		switch {
		case !drains:
			_ = out.write(Progress{Undone: true})
			return false
		case len(behind) == 0, now.After(end):
			return out.write(Progress{Behind: behind, Done: true}) == nil
		case now.Sub(began) > quietFor && !slices.Equal(behind, told):
			if told = behind; out.write(Progress{Behind: behind}) != nil {
				return false
			}
		}
		select {
		case <-look.C:
		case <-ctx.Done():
		}
	}
	return false
}

// handleUndrain puts a container's endpoints back into service when it will not be stopped after all.
func (c control) undrain(w http.ResponseWriter, r *http.Request) {
	d := c.table.draining(r.PathValue("container"))
	if d == nil {
		http.Error(w, "it is not drained", http.StatusNotFound)
		return
	}
	c.table.undrain(d)
	w.WriteHeader(http.StatusNoContent)
}

func duration(r *http.Request, name string) (time.Duration, error) {
	text := r.URL.Query().Get(name)
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 || d > MaxTime {
		return 0, fmt.Errorf("%s is %.40q: want a duration of at most %s", name, text, MaxTime)
	}
	return d, nil
}

// progressWriter writes JSON lines and flushes each one.
type progress struct {
	http.ResponseWriter
	control *http.ResponseController
}

// write writes v as one line. If v is nil, it only sends the response headers.
func (p progress) write(v any) error {
	if err := p.control.SetWriteDeadline(time.Now().Add(writeWait)); err != nil {
		return err
	}
	if v != nil {
		if err := json.NewEncoder(p).Encode(v); err != nil {
			return err
		}
	}
	return p.control.Flush()
}
