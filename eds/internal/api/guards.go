package api

import (
	"fmt"
	"net/http"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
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

// releaseGuard ends a service's guard. With this request, an operator confirms that the unresponsive endpoints really
// are dead.
func (a *apiHandler) releaseGuard(w http.ResponseWriter, r *http.Request) error {
	name, err := serviceName(r)
	if err != nil {
		return err
	}
	actor, err := sender.Name(r)
	if err != nil {
		return err
	}
	wasActive, err := a.Registry.ReleaseGuard(r.Context(), name)
	if err != nil {
		return err
	}
	if !wasActive {
		return problemf(http.StatusNotFound, "no guard is active for service %q", name)
	}
	a.Logger.Info("guard released by an operator", "service", name, "actor", actor, "remote", r.RemoteAddr)
	if err := a.Overrides.RecordEvent(override.AuditEvent{
		Action:  override.Confirmed,
		Service: name,
		Actor:   actor,
	}); err != nil {
		return fmt.Errorf("the guard was released but the audit log could not be written: %w", err)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
