package envoyconfig

import (
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	connectionFailuresToEject = 3
	baseEjectionTime          = 5 * time.Second
	maxEjectionTime           = 15 * time.Second // An endpoint that has recovered is used again within this time.
	ejectionCheckInterval     = time.Second

	// maxEjectionPercent always leaves one endpoint in service. If all could be ejected, a service would keep answering
	// with 503 for several seconds after the network had recovered.
	maxEjectionPercent = 99
)

// EjectUnreachableEndpoints turns on Envoy's outlier detection for connection failures: Envoy stops using an endpoint
// for a while after several consecutive connections to it have failed or been reset.
//
// Responses never cause an ejection, whatever their status. Envoy applies maxEjectionPercent to every kind of ejection,
// so one path that returns 500 everywhere would otherwise eject nearly the whole service. For the same reason, routes
// to such a cluster should have no timeout, because Envoy counts a timeout as a connection failure.
func EjectUnreachableEndpoints(c *clusterv3.Cluster) {
	never := wrapperspb.UInt32(0)
	c.OutlierDetection = &clusterv3.OutlierDetection{
		SplitExternalLocalOriginErrors:         true,
		ConsecutiveLocalOriginFailure:          wrapperspb.UInt32(connectionFailuresToEject),
		EnforcingConsecutiveLocalOriginFailure: wrapperspb.UInt32(100),
		EnforcingConsecutive_5Xx:               never,
		EnforcingSuccessRate:                   never,
		EnforcingLocalOriginSuccessRate:        never,
		MaxEjectionPercent:                     wrapperspb.UInt32(maxEjectionPercent),
		Interval:                               durationpb.New(ejectionCheckInterval),
		BaseEjectionTime:                       durationpb.New(baseEjectionTime),
		MaxEjectionTime:                        durationpb.New(maxEjectionTime),
	}
}
