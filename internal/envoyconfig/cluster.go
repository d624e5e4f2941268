package envoyconfig

import (
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// BackendCluster is the cluster of the first service in a bootstrap that lists its services.
const BackendCluster = "service_backend"

// maxRetries limits the concurrent retries for a service. With Envoy's default of 3, requests fail when a busy endpoint
// dies.
const maxRetries = 1024

// unlimited replaces Envoy's default circuit breaker thresholds of 1,024, beyond which requests and streams fail or are
// delayed.
const unlimited = 1_000_000

// Cluster returns a cluster that gets its endpoints from EDS. An endpoint that EDS removes gets no further requests,
// regardless of health checks and of how few endpoints remain.
func Cluster(name, service string, eds *corev3.ConfigSource, connectTimeout time.Duration) *clusterv3.Cluster {
	return &clusterv3.Cluster{
		Name:                 name,
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_EDS},
		EdsClusterConfig:     &clusterv3.Cluster_EdsClusterConfig{ServiceName: service, EdsConfig: eds},
		ConnectTimeout:       durationpb.New(connectTimeout),
		CommonLbConfig: &clusterv3.Cluster_CommonLbConfig{
			// By default, Envoy also uses unhealthy endpoints once fewer than half are healthy, and may delay a change
			// of health or weight by a second.
			HealthyPanicThreshold: &typev3.Percent{Value: 0},
			UpdateMergeWindow:     durationpb.New(0),
		},
		IgnoreHealthOnHostRemoval: true,
		CircuitBreakers: &clusterv3.CircuitBreakers{Thresholds: []*clusterv3.CircuitBreakers_Thresholds{{
			MaxRetries: wrapperspb.UInt32(maxRetries),
		}}},
	}
}

// EnableLocalityWeights makes Envoy honour the weights of localities in addition to those of endpoints.
func EnableLocalityWeights(c *clusterv3.Cluster) {
	c.CommonLbConfig.LocalityConfigSpecifier = &clusterv3.Cluster_CommonLbConfig_LocalityWeightedLbConfig_{
		LocalityWeightedLbConfig: &clusterv3.Cluster_CommonLbConfig_LocalityWeightedLbConfig{},
	}
}

// RemoveLimits lifts a cluster's circuit breaker limits on connections and requests.
func RemoveLimits(c *clusterv3.Cluster) {
	if c.CircuitBreakers == nil {
		c.CircuitBreakers = &clusterv3.CircuitBreakers{Thresholds: []*clusterv3.CircuitBreakers_Thresholds{{}}}
	}
	limits := c.GetCircuitBreakers().GetThresholds()[0]
	limits.MaxConnections = wrapperspb.UInt32(unlimited)
	limits.MaxPendingRequests = wrapperspb.UInt32(unlimited)
	limits.MaxRequests = wrapperspb.UInt32(unlimited)
}

// ADS returns a config source that uses the aggregated (ADS) stream of the bootstrap. Envoy waits up to
// initialFetchTimeout for the resource at startup and after the cluster changes.
func ADS(initialFetchTimeout time.Duration) *corev3.ConfigSource {
	return &corev3.ConfigSource{
		ResourceApiVersion:    corev3.ApiVersion_V3,
		ConfigSourceSpecifier: &corev3.ConfigSource_Ads{Ads: &corev3.AggregatedConfigSource{}},
		InitialFetchTimeout:   durationpb.New(initialFetchTimeout),
	}
}
