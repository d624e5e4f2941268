// Package reserved checks service names against the names of static clusters in the operator's Envoys. Envoy ignores a
// dynamic cluster that has the name of a static cluster, so requests for such a service would go to the static cluster
// instead.
//
// EDS servers reject a member that registers a reserved name, and respond with 400 to an endpoint list, override or
// route that uses it. Anything that was stored before the name was reserved gets no cluster and no route.
package reserved

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Names lists the names that an operator has reserved. The name xds_cluster is always reserved, and fleet.CheckService
// rejects it.
type Names []string

// Err is wrapped by every error that Check returns.
var Err = errors.New("reserved")

// Check returns an error if the service name is reserved. That includes fleet.BuiltInLogin, because a 0.10.0 server would
// let a service with that name approve requests.
func (n Names) Check(service string) error {
	switch {
	case service == fleet.BuiltInLogin:
		return fmt.Errorf("service name %q is %w for the login of rollcall set --users and --allow", service, Err)
	case slices.Contains(n, service):
		return fmt.Errorf("service name %q is %w by --reserved-names on the EDS servers, because Envoys have a static "+
			"cluster with this name", service, Err)
	}
	return nil
}
