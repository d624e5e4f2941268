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
)

// Names lists the names that an operator has reserved. The name xds_cluster is always reserved, and fleet.CheckService
// rejects it.
type Names []string

// Err is wrapped by every error that Check returns.
var Err = errors.New(
	"reserved by --reserved-names on the EDS servers, because Envoys have a static cluster with this name")

// Check returns an error if the service name is reserved.
func (n Names) Check(service string) error {
	if slices.Contains(n, service) {
		return fmt.Errorf("service name %q is %w", service, Err)
	}
	return nil
}
