package eds

import (
	"context"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// incidentResolver returns the component that clears an incident once its service has registered successfully, which
// may happen at another EDS server.
func incidentResolver(incidents *registration.Incidents) component {
	snapshots := latest.New[*registry.Snapshot]()
	return component{name: "registration incidents", onSnapshot: snapshots.Put, run: func(ctx context.Context) {
		for {
			select {
			case <-ctx.Done():
				return
			case snap := <-snapshots:
				incidents.ForgetResolved(snap)
			}
		}
	}}
}
