package status

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// firstPassGracePeriod is how long a service may wait for the first pass of a Consul check before that is a problem.
const firstPassGracePeriod = 30 * time.Second

// isStarting reports whether a service has no endpoint in service only because it has just registered through Consul's
// API, where a new check is critical until it first passes. A service that has lost endpoints is not starting. Neither
// is a service that clients ask for by name and whose earlier endpoints have shut down, because its outage began before
// the new registration.
func isStarting(in Input, svc *registry.Service, askedForByName bool) bool {
	if in.Losses.ByService[svc.Name] != nil {
		return false
	}
	starting := false
	for e := range svc.Each() {
		switch {
		case e.HasCriticalConsulCheck() && in.Now.Sub(e.Started) < firstPassGracePeriod:
			starting = true
		case askedForByName:
			return false
		case e.State != registry.StateDraining && e.State != registry.StateLeft:
			return false
		}
	}
	return starting
}
