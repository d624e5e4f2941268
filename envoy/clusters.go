package envoy

import (
	"net/netip"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// How Envoy keeps its streams to the EDS servers.
const (
	// Envoy pings at this interval plus up to 15 %, closes a connection without an answer,
	// and connects to another EDS server. Interval and timeout bound how long an Envoy stays
	// with an EDS server that hangs. Those that it polls it checks as often.
	pingInterval = 2 * time.Second
	pingTimeout  = time.Second

	// With Envoy's default of 500 ms to 30 s it would keep old endpoints long after an EDS
	// server has restarted.
	reconnectBase = 200 * time.Millisecond
	reconnectMax  = 2 * time.Second

	// An EDS server that has no news answers a poll a second before: the longer polls wait, the
	// fewer there are, and the sooner Envoy hears of a change.
	pollTimeout = 5 * time.Second
)

// serviceCluster gets its endpoints from the EDS servers.
func (b *builder) serviceCluster(name, service string) *clusterv3.Cluster {
	cluster := envoyconfig.Cluster(name, service, b.edsConfig(), b.ConnectTimeout)
	if b.located() {
		envoyconfig.EnableLocalityWeights(cluster)
	}
	envoyconfig.EnableSubsets(cluster, b.Subsets)
	return cluster
}

// located reports whether this Envoy says where it runs.
func (b *builder) located() bool { return b.Region != "" || b.Zone != "" }

func (b *builder) edsConfig() *corev3.ConfigSource {
	if b.API == ADS || b.API == DeltaADS {
		return envoyconfig.ADS(b.InitialFetchTimeout)
	}
	return &corev3.ConfigSource{
		ResourceApiVersion:    corev3.ApiVersion_V3,
		InitialFetchTimeout:   durationpb.New(b.InitialFetchTimeout),
		ConfigSourceSpecifier: &corev3.ConfigSource_ApiConfigSource{ApiConfigSource: b.apiConfig()},
	}
}

// apiConfig describes how to reach the EDS servers: for one cluster, or with ADS for all.
func (b *builder) apiConfig() *corev3.ApiConfigSource {
	source := &corev3.ApiConfigSource{TransportApiVersion: corev3.ApiVersion_V3}
	if b.API == REST {
		source.ApiType = corev3.ApiConfigSource_REST
		source.ClusterNames = []string{fleet.XDSCluster}
		source.RefreshDelay = durationpb.New(b.RefreshDelay)
		source.RequestTimeout = durationpb.New(pollTimeout)
		return source
	}
	source.ApiType = corev3.ApiConfigSource_GRPC
	if b.API == Delta || b.API == DeltaADS {
		source.ApiType = corev3.ApiConfigSource_DELTA_GRPC
	}
	source.SetNodeOnFirstMessageOnly = true
	source.GrpcServices = edsServers()
	return source
}

// reportConfig describes where load reports are sent.
func reportConfig() *corev3.ApiConfigSource {
	return &corev3.ApiConfigSource{ApiType: corev3.ApiConfigSource_GRPC, TransportApiVersion: corev3.ApiVersion_V3, GrpcServices: edsServers()}
}

func edsServers() []*corev3.GrpcService {
	return []*corev3.GrpcService{{
		TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{
			ClusterName: fleet.XDSCluster,
			RetryPolicy: &corev3.RetryPolicy{RetryBackOff: &corev3.BackoffStrategy{
				BaseInterval: durationpb.New(reconnectBase),
				MaxInterval:  durationpb.New(reconnectMax),
			}},
		}},
	}}
}

// xdsCluster has the EDS servers, which all give the same answers.
func (b *builder) xdsCluster() *clusterv3.Cluster {
	cluster := &clusterv3.Cluster{
		Name:                 fleet.XDSCluster,
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC},
		ConnectTimeout:       durationpb.New(b.ConnectTimeout),
		LoadAssignment:       &endpointv3.ClusterLoadAssignment{ClusterName: fleet.XDSCluster},
		TransportSocket:      b.transportSocket(),
	}
	// Without ADS each cluster has a stream, or polls on a connection, of its own. At Envoy's
	// default limit further ones would wait for ever.
	envoyconfig.RemoveLimits(cluster)
	var endpoints []*endpointv3.LbEndpoint
	for _, s := range b.EDS {
		host, port, _ := splitServer(s) // check has validated it
		if _, err := netip.ParseAddr(host); err != nil {
			cluster.ClusterDiscoveryType = &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STRICT_DNS}
			cluster.DnsLookupFamily = clusterv3.Cluster_V4_PREFERRED
		}
		endpoints = append(endpoints, &endpointv3.LbEndpoint{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{
			Endpoint: &endpointv3.Endpoint{Address: envoyconfig.Socket(host, port)},
		}})
	}
	cluster.LoadAssignment.Endpoints = []*endpointv3.LocalityLbEndpoints{{LbEndpoints: endpoints}}
	switch {
	case b.API == REST && (len(endpoints) > 1 || cluster.GetType() == clusterv3.Cluster_STRICT_DNS):
		pollReady(cluster)
	case b.API != REST:
		if b.Followed.Servers != "" {
			followServers(cluster, b.Followed.Servers)
		}
		b.UseHTTP2(cluster, &corev3.Http2ProtocolOptions{ConnectionKeepalive: &corev3.KeepaliveSettings{
			Interval: durationpb.New(pingInterval),
			Timeout:  durationpb.New(pingTimeout),
		}})
	}
	return cluster
}

// pollReady has Envoy poll only EDS servers that are ready: a poll to one that hangs takes pollTimeout.
// Where none is, it polls them all.
func pollReady(c *clusterv3.Cluster) {
	c.HealthChecks = []*corev3.HealthCheck{{
		Interval: durationpb.New(pingInterval), NoTrafficInterval: durationpb.New(pingInterval), Timeout: durationpb.New(pingTimeout),
		UnhealthyThreshold: wrapperspb.UInt32(1), HealthyThreshold: wrapperspb.UInt32(1),
		HealthChecker: &corev3.HealthCheck_HttpHealthCheck_{HttpHealthCheck: &corev3.HealthCheck_HttpHealthCheck{Path: "/readyz"}},
	}}
	c.CommonLbConfig = &clusterv3.Cluster_CommonLbConfig{HealthyPanicThreshold: &typev3.Percent{Value: 1}} // one that is ready is enough
}
