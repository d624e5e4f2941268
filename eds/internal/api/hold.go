package api

import (
	"bytes"
	"net/http"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/stream"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// holdRegistration serves PUT /register?hold=true. It keeps the request open, renews the registration on the
// application's behalf, and sends a line of JSON whenever the endpoint's state changes. When the process exits, the
// kernel closes the connection, which triggers an immediate check of the endpoint.
func (a *api) holdRegistration(w http.ResponseWriter, r *http.Request, key probe.Key, terms regstore.Terms, watch *lifecycle.Watch, said lifecycle.Standing) error {
	held := holding{take: func() (func(), bool) { return a.Registered.Hold(fleet.PartyOf(r.RemoteAddr), key) }}
	if !held.resume() {
		a.Refused(refusedHeld)
		// Fall back to a normal response, which says when to renew.
		return answer(w, http.StatusOK, a.viewRegistration(r, said, terms))
	}
	defer held.pause()
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Accel-Buffering", "no") // Without this, nginx buffers the lines.
	out := stream.New(w, r, eventsWrite)
	send := func(b []byte) bool { return write(out, append(b, '\n')) }
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	view := func() []byte {
		// Tell the application to register again soon after this stream ends.
		terms.Again = soonAgain * time.Second
		line, _ := json.Marshal(a.viewRegistration(r, said, terms)) // Encoding this type cannot fail.
		return line
	}
	var last []byte
	for {
		// Rebuild the line every time, because it lists the EDS servers that the application can fail over to.
		line := view()
		if bytes.Equal(line, last) {
			line = nil
		} else {
			last = line
		}
		if !send(line) {
			return nil
		}
		select {
		case <-r.Context().Done():
			return nil
		case <-a.Registered.Closed():
			return nil
		case said = <-watch.Value:
		case <-beat.C:
		}
		// Either the machine or the network path is down. Keep the request open, but stop renewing.
		if a.silence(r) > heartbeat+eventsWrite {
			held.pause()
			continue
		}
		if !held.resume() {
			return nil
		}
		next, stands := a.Registrations.Renew(key)
		if !stands { // The registration has ended. Send a last line that says why.
			_ = send(view())
			return nil
		}
		terms = next
	}
}

func (a *api) silence(r *http.Request) time.Duration {
	if a.Silence != nil {
		return a.Silence(r)
	}
	return sender.Silence(r)
}

// holdSlot is a request's slot among the limited number of held registrations. The request gives it up while its sender
// is unresponsive.
type holding struct {
	take    func() (release func(), ok bool)
	release func() // Nil while the slot is not held.
}

// resume acquires the slot if necessary, and reports whether it is now held.
func (h *holding) resume() (ok bool) {
	if ok = h.release != nil; !ok {
		h.release, ok = h.take()
	}
	return ok
}

// pause releases the slot if it is held.
func (h *holding) pause() {
	if h.release != nil {
		h.release()
		h.release = nil
	}
}
