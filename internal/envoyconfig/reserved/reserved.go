// Package reserved has the names that no service may have, since Envoys have static clusters with these names. Envoy
// ignores the cluster that it is sent for such a service, and requests for the service would reach the static one.
//
// A member with such a service is refused, a list, an override or a route for one is answered with 400, and what was stored
// before has no cluster and no route.
package reserved

import (
	"errors"
	"fmt"
	"slices"
)

// Names are those that an operator reserves. fleet.CheckService knows the one that is always reserved.
type Names []string

// Err is in the errors of Check.
var Err = errors.New("reserved by --reserved-names of the EDS servers, since Envoys have a cluster of their own with this name")

// Check reports why a service cannot have a name.
func (n Names) Check(service string) error {
	if slices.Contains(n, service) {
		return fmt.Errorf("service name %q is %w", service, Err)
	}
	return nil
}
