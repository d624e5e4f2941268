package sim

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

const (
	retryDelay       = time.Second
	consulTTL        = 15 * time.Second
	consulPassPeriod = 5 * time.Second
)

// registerResponse has the fields of the responses to PUT and DELETE /register that the applications read.
type registerResponse struct {
	Served  bool   `json:"served"`
	Again   int    `json:"again_in_s"`
	Warning string `json:"warning"`
}

// serverFor returns the server to which an application sends its next request, or nil for its agent.
func (w *world) serverFor(a *app) *server {
	if a.kind == throughAgent {
		return nil
	}
	return w.servers[a.nextServer%len(w.servers)]
}

func (w *world) registerRequest(a *app, by *registrant, method, query string) request {
	body := object{"health": healthPath, "instance": fmt.Sprint("run-", by.number), "tags": object{"version": a.version}}
	if a.forwardAuth != "" {
		body["forward_auth"] = a.forwardAuth
	}
	return request{
		server: w.serverFor(a),
		method: method,
		path:   fmt.Sprintf("/register/%s/%s%s", a.service, a.addr, query),
		body:   body,
	}
}

func (w *world) recordRegistration(a *app, by *registrant, at *server, hasWarning bool) {
	by.isRegistered = true
	if a.registeredAt.IsZero() {
		w.tracef("%s has registered at %s", a, nameOf(at))
		a.registeredAt = time.Now()
		a.write = w.newWrite(at, hasWarning)
	}
}

func nameOf(s *server) string {
	if s == nil {
		return "its agent"
	}
	return s.machine.name
}

// keepRegistered follows the protocol of the sample code in examples/programs.
func (w *world) keepRegistered(a *app, by *registrant) {
	for delay := time.Duration(0); w.sleepUnlessDone(by.registering, delay); {
		var answer registerResponse
		var err error
		if a.kind == holding {
			err = w.holdRegistration(a, by)
		} else {
			r := w.registerRequest(a, by, http.MethodPut, "")
			r.into = &answer
			err = w.call(by.process, r)
			if err == nil && answer.Served {
				w.recordRegistration(a, by, r.server, answer.Warning != "")
			}
		}
		isActivePartition := func(f *fault) bool { return f.kind == "partition" && f.isActive() }
		if err != nil && slices.ContainsFunc(w.round.faults, isActivePartition) {
			a.delayedRequestAt = time.Now()
		}
		delay = max(time.Duration(answer.Again)*time.Second, retryDelay)
		switch {
		case err != nil && by.registering.Err() == nil:
			by.process.logger.Info("cannot register", "at", nameOf(w.serverFor(a)), "err", err)
			a.nextServer++
		case a.kind == registeredOnce && answer.Served:
			return
		}
	}
}

// holdRegistration returns when the response ends, or has been silent for too long.
func (w *world) holdRegistration(a *app, by *registrant) error {
	ctx, cancel := context.WithCancel(by.process.ctx)
	defer cancel()
	silence := time.AfterFunc(requestTimeout, cancel)
	defer silence.Stop()
	r := w.registerRequest(a, by, http.MethodPut, "?hold=true")
	resp, err := w.send(ctx, by.process, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return statusError{code: resp.StatusCode}
	}
	for lines := bufio.NewScanner(resp.Body); ; {
		var hasLine bool
		w.blocking(func() { hasLine = lines.Scan() })
		if !hasLine {
			return lines.Err()
		}
		silence.Reset(requestTimeout)
		var answer registerResponse
		if json.Unmarshal(lines.Bytes(), &answer) == nil && answer.Served {
			w.recordRegistration(a, by, r.server, answer.Warning != "")
		}
	}
}

func (a *app) consulID() string { return fmt.Sprint(a.service, "-", a.addr.Port()) }

// keepConsulCheckPassing registers again only if its check is unknown, as Spring Cloud Consul does.
func (w *world) keepConsulCheckPassing(a *app, by *registrant) {
	isKnown := false
	for delay := time.Duration(0); w.sleepUnlessDone(by.registering, delay); {
		r := request{server: w.serverFor(a), method: http.MethodPut, timeout: consulPassPeriod}
		if isKnown {
			r.path = "/v1/agent/check/pass/service:" + a.consulID()
		} else {
			r.path = "/v1/agent/service/register"
			r.body = object{
				"Name":  a.service,
				"ID":    a.consulID(),
				"Port":  a.addr.Port(),
				"Tags":  []string{"version=" + a.version},
				"Check": object{"TTL": consulTTL.String(), "Status": "passing"},
			}
		}
		err := w.call(by.process, r)
		status, _ := errors.AsType[statusError](err)
		delay = retryDelay
		switch {
		case err == nil:
			w.recordRegistration(a, by, r.server, false)
			isKnown = true
			delay = consulPassPeriod
		case status.code == http.StatusNotFound:
			w.tracef("%s is unknown at %s", a, nameOf(r.server))
			isKnown = false
		case by.registering.Err() == nil:
			by.process.logger.Info("cannot register", "at", nameOf(r.server), "err", err)
			a.nextServer++
		}
	}
}

// deregistration is a server's response to a deregistration.
type deregistration struct {
	client.Deregistration
	server *server
	sentAt time.Time
}

// sendDeregistration tries each server once, and returns nil if none has acknowledged the request.
func (w *world) sendDeregistration(a *app, by *registrant) *deregistration {
	by.stopRegistering()
	for range w.servers {
		r := w.registerRequest(a, by, http.MethodDelete, "?wait=acked")
		answer := &deregistration{server: r.server, sentAt: time.Now()}
		r.into = &answer.Deregistration
		if a.kind == throughConsul { // The response does not say whether the drain is complete.
			r = request{server: r.server, method: http.MethodPut, path: "/v1/agent/service/deregister/" + a.consulID()}
		}
		err := w.call(by.process, r)
		w.tracef("%s deregisters at %s: %s %+v", a, nameOf(r.server), outcome(err), answer.Deregistration)
		if err == nil {
			return answer
		}
		a.nextServer++
	}
	return nil
}

// deregister ends an application's registration, and reports whether a server has acknowledged that.
func (w *world) deregister(a *app) bool {
	answer := w.sendDeregistration(a, a.registrant)
	if answer == nil {
		return false
	}
	// Consul's requests identify no instance, so a registration that was still on its way is the later write.
	if a.kind == throughConsul && a.registeredAt.After(answer.sentAt) {
		return w.deregister(a)
	}
	// A server that has lost the registration cannot tell this instance from an earlier one, which it may have.
	mayBeUnknown := len(w.round.lostDisks) > 0 && len(a.write.holders) == 0
	a.write = w.newWrite(answer.server, answer.Warning != "" || mayBeUnknown)
	a.isDeregistered = !a.registeredAt.IsZero()
	// The DELETE of an instance that has never registered leaves a crashed predecessor's endpoint in service, so the
	// sample code warns of it (examples/programs/README.md).
	if answer.Acked && answer.Warning == "" && a.isDeregistered {
		u := w.useOf(a)
		u.inFlight = slices.DeleteFunc(u.inFlight, func(e *envoy) bool { return w.hasHadFixedGrace(a, e, answer.sentAt) })
		w.drainWasConfirmed(a, u)
	}
	return true
}

// hasHadFixedGrace reports whether the manual allows a deregistration to cut off an Envoy's requests. For 7 s after that Envoy
// has reconnected, they get a fixed 5 s, unless an EDS server can see the application's connections (docs/failures.md).
func (w *world) hasHadFixedGrace(a *app, e *envoy, drainedAt time.Time) bool {
	const affectedTime, grace = 7 * time.Second, 5 * time.Second
	hasJustReconnected := e.connectedAt.Before(drainedAt) && drainedAt.Sub(e.connectedAt) < affectedTime
	hasLocalServer := slices.ContainsFunc(w.servers, func(s *server) bool { return s.machine == a.machine })
	return hasJustReconnected && !hasLocalServer && time.Since(drainedAt) >= grace
}
