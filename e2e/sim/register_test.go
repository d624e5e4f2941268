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

func (w *world) registerRequest(a *app, method, query string) request {
	return request{
		server: w.serverFor(a),
		method: method,
		path:   fmt.Sprintf("/register/%s/%s%s", a.service, a.addr, query),
		body: object{
			"health":   healthPath,
			"instance": fmt.Sprint("run-", a.number),
			"tags":     object{"version": versionAt(a.addr)},
		},
	}
}

func (w *world) recordRegistration(a *app, by *server, hasWarning bool) {
	if a.registeredAt.IsZero() {
		w.tracef("%s has registered at %s", a, nameOf(by))
		a.registeredAt = time.Now()
		a.write = w.newWrite(by, hasWarning)
	}
}

func nameOf(s *server) string {
	if s == nil {
		return "its agent"
	}
	return s.machine.name
}

// keepRegistered follows the protocol of the sample code in examples/programs.
func (w *world) keepRegistered(a *app) {
	for delay := time.Duration(0); w.sleepUnlessDone(a.registering, delay); {
		var answer registerResponse
		var err error
		if a.kind == holding {
			err = w.holdRegistration(a)
		} else {
			r := w.registerRequest(a, http.MethodPut, "")
			r.into = &answer
			err = w.call(a.process, r)
			if err == nil && answer.Served {
				w.recordRegistration(a, r.server, answer.Warning != "")
			}
		}
		isActivePartition := func(f *fault) bool { return f.kind == "partition" && f.isActive() }
		if err != nil && slices.ContainsFunc(w.round.faults, isActivePartition) {
			a.delayedRequestAt = time.Now()
		}
		delay = max(time.Duration(answer.Again)*time.Second, retryDelay)
		switch {
		case err != nil && a.registering.Err() == nil:
			a.process.logger.Info("cannot register", "at", nameOf(w.serverFor(a)), "err", err)
			a.nextServer++
		case a.kind == registeredOnce && answer.Served:
			return
		}
	}
}

// holdRegistration returns when the response ends, or has been silent for too long.
func (w *world) holdRegistration(a *app) error {
	ctx, cancel := context.WithCancel(a.process.ctx)
	defer cancel()
	silence := time.AfterFunc(requestTimeout, cancel)
	defer silence.Stop()
	r := w.registerRequest(a, http.MethodPut, "?hold=true")
	resp, err := w.send(ctx, a.process, r)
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
			w.recordRegistration(a, r.server, answer.Warning != "")
		}
	}
}

func (a *app) consulID() string { return fmt.Sprint(a.service, "-", a.addr.Port()) }

// keepConsulCheckPassing registers again only if its check is unknown, as Spring Cloud Consul does.
func (w *world) keepConsulCheckPassing(a *app) {
	isKnown := false
	for delay := time.Duration(0); w.sleepUnlessDone(a.registering, delay); {
		r := request{server: w.serverFor(a), method: http.MethodPut, timeout: consulPassPeriod}
		if isKnown {
			r.path = "/v1/agent/check/pass/service:" + a.consulID()
		} else {
			r.path = "/v1/agent/service/register"
			r.body = object{
				"Name":  a.service,
				"ID":    a.consulID(),
				"Port":  a.addr.Port(),
				"Tags":  []string{"version=" + versionAt(a.addr)},
				"Check": object{"TTL": consulTTL.String(), "Status": "passing"},
			}
		}
		err := w.call(a.process, r)
		status, _ := errors.AsType[statusError](err)
		delay = retryDelay
		switch {
		case err == nil:
			w.recordRegistration(a, r.server, false)
			isKnown = true
			delay = consulPassPeriod
		case status.code == http.StatusNotFound:
			w.tracef("%s is unknown at %s", a, nameOf(r.server))
			isKnown = false
		case a.registering.Err() == nil:
			a.process.logger.Info("cannot register", "at", nameOf(r.server), "err", err)
			a.nextServer++
		}
	}
}

// deregister tries each server once, and reports whether one has acknowledged the request.
func (w *world) deregister(a *app) bool {
	a.stopRegistering()
	for range w.servers {
		var answer client.Deregistration
		r := w.registerRequest(a, http.MethodDelete, "?wait=acked")
		r.into = &answer
		if a.kind == throughConsul { // The response does not say whether the drain is complete.
			r = request{server: r.server, method: http.MethodPut, path: "/v1/agent/service/deregister/" + a.consulID()}
		}
		sentAt := time.Now()
		err := w.call(a.process, r)
		w.tracef("%s deregisters at %s: %s %+v", a, nameOf(r.server), outcome(err), answer)
		if err != nil {
			a.nextServer++
			continue
		}
		// Consul's requests identify no instance, so a registration that was still on its way is the later write.
		if a.kind == throughConsul && a.registeredAt.After(sentAt) {
			return w.deregister(a)
		}
		// A server that has lost the registration cannot tell this instance from an earlier one, which it may have.
		mayBeUnknown := len(w.round.lostDisks) > 0 && len(a.write.holders) == 0
		a.write = w.newWrite(r.server, answer.Warning != "" || mayBeUnknown)
		a.isDeregistered = !a.registeredAt.IsZero()
		// The DELETE of an instance that has never registered leaves a crashed predecessor's endpoint in service, so the
		// sample code warns of it (examples/programs/README.md).
		if answer.Acked && answer.Warning == "" && a.isDeregistered {
			w.drainWasConfirmed(a, w.useOf(a))
		}
		return true
	}
	return false
}
