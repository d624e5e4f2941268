package status

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// downEndpoint is an endpoint that should be serving, but does not respond or fails every request.
type downEndpoint struct {
	service string
	*registry.Endpoint
}

// downEndpoints returns a service's down endpoints, and the number of other endpoints that are in service. Endpoints
// that an operator took out are in neither group.
func downEndpoints(s *registry.Service) (list []downEndpoint, up int) {
	for i, e := range s.Endpoints {
		switch {
		// Of several endpoints at one address, only the first owns it.
		case i > 0 && s.Endpoints[i-1].Addr == e.Addr, isExcludedByOperator(s, e):
		case e.IsDown(), failsOnlyRequests(e):
			list = append(list, downEndpoint{s.Name, e})
		case e.Served:
			up++
		}
	}
	for _, e := range s.Departed {
		if e.IsDown() && !isExcludedByOperator(s, e) {
			list = append(list, downEndpoint{s.Name, e})
		}
	}
	return list, up
}

// failsOnlyRequests reports whether e passes its health check but fails every request. An endpoint that rests for that
// reason gets too few requests to reach StateLying.
func failsOnlyRequests(e *registry.Endpoint) bool {
	return e.State == registry.StateLying || (e.State == registry.StateHealthy && e.Rest.Cause == registry.RequestsFail)
}

// latestDownTime returns the time at which the last of the endpoints went down.
func latestDownTime(list []downEndpoint) time.Time {
	return slices.MaxFunc(list, func(a, b downEndpoint) int { return a.Since.Compare(b.Since) }).Since
}

// isExcludedByOperator reports whether e is out of service because an operator drained or excluded it, put it into
// maintenance, or pinned the service to a list that does not include it. Unlike Service.IsOutOnPurpose, it ignores
// splits, because a failed endpoint in a group without traffic is still a failure. Service.Cause does the same.
func isExcludedByOperator(s *registry.Service, e *registry.Endpoint) bool {
	if e.Served {
		return false
	}
	return e.IsTakenOut() || s.IsOutsidePin(e) || e.IsInMaintenance()
}
