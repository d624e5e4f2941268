package api

import (
	"net/http"

	"github.com/rollcall-fleet/rollcall/client"
)

// getSetup lets rollcall init configure a further EDS server like this one.
func (a *apiHandler) getSetup(w http.ResponseWriter, r *http.Request) error {
	if _, err := readQuery(r); err != nil {
		return err
	}
	setup := client.Setup{ACMEDirectory: a.ACMEDirectory, ACMERoots: a.ACMERoots}
	if a.RoutePolicy != nil {
		setup.RoutePolicy = a.RoutePolicy()
	}
	if a.HasNotifications != nil {
		setup.Notifications = a.HasNotifications()
	}
	return writeJSON(w, http.StatusOK, setup)
}
