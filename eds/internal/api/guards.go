package api

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/api/commit"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

func viewGuard(g *registry.Guard) *client.Guard {
	if g == nil {
		return nil
	}
	return &client.Guard{
		Since:        g.Since,
		Until:        g.Until,
		Held:         g.Held,
		Contradicted: g.Contradicted,
	}
}

// listGuards handles GET /guards. A guard keeps a service's unresponsive endpoints in service when so many fail at once
// that a network fault is the likelier explanation.
func (a *apiHandler) listGuards(w http.ResponseWriter, _ *http.Request) error {
	snap := a.Registry.Snapshot()
	v := client.Guards{Isolated: snap.Knowledge.IsIsolated(), Guards: make(map[string]client.Guard)}
	for _, s := range snap.Services {
		if s.Guard != nil {
			v.Guards[s.Name] = *viewGuard(s.Guard)
		}
	}
	return writeJSON(w, http.StatusOK, v)
}

// guardView is the response to GET /guards/{service}. It is also the preview of the guard's release.
type guardView struct {
	Guard  client.Guard            `json:",embed"`
	Hosts  []string                `json:"hosts"`  // The addresses that the guard keeps in service.
	Served client.BeforeAfter[int] `json:"served"` // The number of addresses in service, now and after a release.
}

// heldAddresses returns the addresses that are in service only because of the guard.
func heldAddresses(s registry.Service) []string {
	held := []string{}
	for ep := range s.EachServed() {
		if ep.Held {
			held = append(held, ep.Addr.String())
		}
	}
	return held
}

func noGuardError(service string) error {
	return problemf(http.StatusNotFound, "no guard is active for service %q", service)
}

// getGuard handles GET /guards/{service}. The ETag covers the endpoints that a release would remove and leave.
func (a *apiHandler) getGuard(w http.ResponseWriter, r *http.Request) error {
	name, err := serviceName(r)
	if err != nil {
		return err
	}
	s, _ := a.Registry.Snapshot().Find(name)
	if s.Guard == nil {
		return noGuardError(name)
	}
	v := guardView{Guard: *viewGuard(s.Guard), Hosts: heldAddresses(s)}
	v.Served.Before, _ = s.Count()
	v.Served.After = v.Served.Before - len(v.Hosts)
	setETag(w, guardETag(s))
	return writeJSON(w, http.StatusOK, v)
}

func guardETag(s registry.Service) string {
	served, _ := s.Count()
	return hashETag(append(heldAddresses(s), strconv.Itoa(served)))
}

// releaseGuard ends a service's guard. With this request, an operator confirms that the unresponsive endpoints really
// are dead.
func (a *apiHandler) releaseGuard(w http.ResponseWriter, r *http.Request) error {
	name, err := serviceName(r)
	if err != nil {
		return err
	}
	if _, err := readQuery(r, "reason", "wait", "timeout"); err != nil { // A dry run must not release anything.
		return err
	}
	opts, err := readWriteOptions(r, time.Time{}, "reason")
	if err != nil {
		return err
	}
	s, _ := a.Registry.Snapshot().Find(name)
	if err := opts.match.require(guardETag(s), "the guard"); err != nil {
		return err
	}
	wasActive, err := a.Registry.ReleaseGuard(r.Context(), name)
	if err != nil {
		return err
	}
	if !wasActive {
		return noGuardError(name)
	}
	a.Logger.Info("guard released by an operator", "service", name, "actor", opts.Actor, "remote", r.RemoteAddr)
	event := override.AuditEvent{Action: override.Confirmed, Service: name, Actor: opts.Actor, Reason: opts.reason}
	if err := a.Overrides.RecordEvent(event); err != nil {
		return fmt.Errorf("the guard was released but the audit log could not be written: %w", err)
	}
	var removals []commit.Pending
	for _, addr := range heldAddresses(s) {
		removals = append(removals, commit.Unchanged(override.Key{Service: name, Endpoint: addr}))
	}
	if waited := a.waitAcked(w, r, opts, removals...); waited != nil {
		return writeJSON(w, http.StatusOK, waited)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
