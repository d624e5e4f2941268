package api

import (
	"net/http"
	"time"
)

// listSites handles GET /sites.
func (a *apiHandler) listSites(w http.ResponseWriter, r *http.Request) error {
	if _, err := readQuery(r); err != nil {
		return err
	}
	markUnsettled(w, a.Registry.Snapshot())
	return writeJSON(w, http.StatusOK, map[string]any{"sites": a.Sites(time.Now())})
}
