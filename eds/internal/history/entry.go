// Package history records the state changes of endpoints, services, guards, ramps, Envoys and other EDS servers, and persists
// them across restarts. A guard keeps endpoints in service when too many stop responding at once. The package reads Snapshots, client
// acknowledgements and the reports about Envoys, and has no effect on which endpoints are served.
//
// An entry is a client.StateChange, both on disk and in API responses, because both JSON formats must stay compatible.
package history

import (
	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
)

// The kinds of entries.
const (
	KindEndpoint = "endpoint"
	KindService  = "service"
	KindGuard    = "guard" // The guard of a service. An entry without a service means that this server is isolated.
	KindEnvoy    = "envoy"
	KindRamp     = "ramp"
	KindServer   = "server" // Another EDS server.
)

// The states of services and guards. Endpoint entries use the registry's states.
const (
	Up       = "up"   // At least one endpoint is served.
	Down     = "down" // No endpoint is served.
	Active   = "active"
	Released = "released"
)

// The states of ramps.
const (
	NextStep   = "step"
	RolledBack = "rolled back"
)

// The states of Envoys. Other EDS servers have only the last two.
const (
	Exited    = "exited"  // It exited without being told to.
	Failing   = "failing" // It became a problem in the status.
	Lost      = "lost"    // An Envoy has no EDS server, or an EDS server does not respond.
	Recovered = "up"      // It is no longer a problem.
)

// processKey identifies what an entry is about. For an endpoint, that is its address and the process behind it.
type processKey struct {
	subject
	id uuid.UUID // uuid.Nil for a manual endpoint.
}

func processKeyOf(e *client.StateChange) processKey {
	id, _ := uuid.Parse(e.ID) // The ID is either a valid UUID or empty.
	return processKey{subject{service: e.Service, endpoint: e.Host, guard: e.Kind == KindGuard, envoy: e.Envoy, server: e.Server}, id}
}
