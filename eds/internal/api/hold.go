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

// holdRegistration keeps a request open for as long as its program runs, and sends a line whenever something changes for its
// endpoint. The kernel closes the connection with the process: the endpoint is looked at then.
func (a *api) holdRegistration(w http.ResponseWriter, r *http.Request, key probe.Key, terms regstore.Terms, watch *lifecycle.Watch, said lifecycle.Standing) error {
	held := holding{take: func() (func(), bool) { return a.Registered.Hold(fleet.PartyOf(r.RemoteAddr), key) }}
	if !held.resume() {
		a.Refused(refusedHeld)
		return answer(w, http.StatusOK, a.viewRegistration(r, said, terms)) // which says when to come again
	}
	defer held.pause()
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would buffer the lines
	out := stream.New(w, r, eventsWrite)
	send := func(b []byte) bool { return write(out, append(b, '\n')) }
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	view := func() []byte {
		terms.Again = soonAgain * time.Second                       // after the end of this answer
		line, _ := json.Marshal(a.viewRegistration(r, said, terms)) // has no value that cannot be encoded
		return line
	}
	var last []byte
	for {
		line := view() // in which another EDS server may be new, that the program needs once this one is gone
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
		if a.silence(r) > heartbeat+eventsWrite { // its machine may be gone, or only the way to it: the request stays, and renews nothing
			held.pause()
			continue
		}
		if !held.resume() {
			return nil
		}
		next, stands := a.Registrations.Renew(key)
		if !stands { // it has ended: the last line says why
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

// holding is the place of a request that keeps a registration.
type holding struct {
	take    func() (release func(), ok bool)
	release func() // nil: it has none
}

// resume takes a place unless it has one, and reports whether there is one.
func (h *holding) resume() (ok bool) {
	if ok = h.release != nil; !ok {
		h.release, ok = h.take()
	}
	return ok
}

func (h *holding) pause() {
	if h.release != nil {
		h.release()
		h.release = nil
	}
}
