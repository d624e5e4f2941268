package api

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
)

func viewLastingDismissals(list []dismissal.Dismissal) []client.LastingDismissal {
	views := []client.LastingDismissal{}
	for _, d := range list {
		views = append(views, client.LastingDismissal{
			Kind:    d.Kind,
			Service: d.Service,
			Name:    d.Name,
			At:      time.UnixMilli(d.Stamp.Wall).UTC(),
			Actor:   d.Actor,
			Reason:  d.Reason,
			ETag:    d.Stamp.String(),
		})
	}
	return views
}

// listLastingDismissals handles GET /dismissals.
func (a *apiHandler) listLastingDismissals(w http.ResponseWriter, r *http.Request) error {
	if _, err := readQuery(r); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, map[string]any{"dismissals": viewLastingDismissals(a.Dismissals.Current().Lasting())})
}

// undoDismissal handles DELETE /dismissals. As in a dismissal, an omitted service or name matches every one.
func (a *apiHandler) undoDismissal(w http.ResponseWriter, r *http.Request) error {
	request, condition, err := readUndoRequest(r)
	if err != nil {
		return err
	}
	found := slices.DeleteFunc(a.Dismissals.Current().Lasting(), func(d dismissal.Dismissal) bool {
		return !request.Matches(d.Kind, d.Service, d.Name)
	})
	if len(found) == 0 {
		return problemf(http.StatusNotFound, "no lasting dismissal matches %.200q: `rollcall dismiss --list` shows them all",
			strings.Join(strings.Fields(request.Kind+" "+request.Service+" "+request.Name), " "))
	}
	changed := problemf(http.StatusPreconditionFailed, "the dismissal has changed since it was read: check `rollcall dismiss --list`")
	if slices.ContainsFunc(found, func(d dismissal.Dismissal) bool { return !condition.allows(d.Stamp.String(), true) }) {
		return changed
	}
	for _, d := range found {
		request.Service, request.Name = d.Service, d.Name
		switch err := a.Dismissals.Undo(d, request.Actor, request.Reason); {
		case errors.Is(err, dismissal.ErrChanged):
			return changed
		case err != nil:
			return err
		}
		if err := a.Overrides.RecordEvent(DismissalEvent(request)); err != nil {
			return fmt.Errorf("the dismissal was undone but the audit log could not be written: %w", err)
		}
	}
	return writeJSON(w, http.StatusOK, map[string]any{"undone": viewLastingDismissals(found)})
}

func readUndoRequest(r *http.Request) (d dismissal.Dismissal, condition precondition, err error) {
	query, err := readQuery(r, "kind", "service", "name", "reason")
	if err != nil {
		return d, condition, err
	}
	d = dismissal.Dismissal{
		Kind:    strings.ToLower(query.Get("kind")),
		Service: query.Get("service"),
		Name:    query.Get("name"),
		Reason:  query.Get("reason"),
	}
	if d.Actor, err = sender.Name(r); err != nil {
		return d, condition, err
	}
	if condition, err = readPrecondition(r); err != nil {
		return d, condition, err
	}
	return d, condition, checkDismissal(d)
}
