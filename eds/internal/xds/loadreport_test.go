package xds

import (
	"bytes"
	"net/netip"
	"reflect"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func socketAddress(addr string) *corev3.Address {
	a := netip.MustParseAddrPort(addr)
	return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
		Address: a.Addr().String(), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(a.Port())},
	}}}
}

// loadOf returns the statistics that Envoy reports for a cluster with these endpoints.
func loadOf(cluster, service string, endpoints ...*endpointv3.UpstreamEndpointStats) *endpointv3.ClusterStats {
	return &endpointv3.ClusterStats{ClusterName: cluster, ClusterServiceName: service, UpstreamLocalityStats: []*endpointv3.UpstreamLocalityStats{
		{Locality: &corev3.Locality{Region: "eu", Zone: "a"}, TotalSuccessfulRequests: 100, UpstreamEndpointStats: endpoints},
	}}
}

// sample combines an Envoy's statistics, including a connect failure, with those of a gRPC client.
var sample = &loadstatsv3.LoadStatsRequest{
	Node: &corev3.Node{Id: "envoy-1"},
	ClusterStats: []*endpointv3.ClusterStats{
		loadOf("service_backend", "web",
			&endpointv3.UpstreamEndpointStats{Address: socketAddress(hostA), TotalSuccessfulRequests: 5, TotalRequestsInProgress: 2, TotalErrorRequests: 3, TotalIssuedRequests: 7},
			&endpointv3.UpstreamEndpointStats{Address: socketAddress("[2001:db8::1]:80"), TotalErrorRequests: 1},
			&endpointv3.UpstreamEndpointStats{Address: socketAddress(hostB)},
			&endpointv3.UpstreamEndpointStats{Address: &corev3.Address{Address: &corev3.Address_Pipe{Pipe: &corev3.Pipe{Path: "/x"}}}, TotalErrorRequests: 1}),
		{ClusterName: "api", UpstreamLocalityStats: []*endpointv3.UpstreamLocalityStats{
			{Locality: &corev3.Locality{Region: "eu", Zone: "a", SubZone: "weight-1"}, TotalSuccessfulRequests: 4, TotalRequestsInProgress: 1},
		}},
		{ClusterName: "idle"},
	},
}

func TestLoadReportIsDecodedIntoEndpointAndLocalityCounts(t *testing.T) {
	b, err := proto.Marshal(sample)
	must(t, err)
	var r loadReport
	must(t, r.read(b))
	at := func(addr string) loadstats.Target { return loadstats.Target{Addr: netip.MustParseAddrPort(addr)} }
	want := []loadstats.ServiceReport{
		{Name: "web", Targets: []loadstats.TargetCount{
			{Target: at(hostA), Done: 8, Failed: 3, Active: 2, Issued: 7}, {Target: at("[2001:db8::1]:80"), Done: 1, Failed: 1},
		}},
		{Name: "api", Targets: []loadstats.TargetCount{{Locality: fleet.Locality{Region: "eu", Zone: "a"}, Done: 4, Active: 1}}},
		{Name: "idle", Targets: []loadstats.TargetCount{}},
	}
	if r.node.GetId() != "envoy-1" || !reflect.DeepEqual(r.services, want) {
		t.Errorf("decoded node %s with %+v, want envoy-1 with %+v", r.node.GetId(), r.services, want)
	}
}

// A message of a few megabytes must not take hundreds of megabytes when decoded.
func TestNumberOfServicesInALoadReportIsLimited(t *testing.T) {
	var r loadReport
	must(t, r.read(bytes.Repeat([]byte{0x12, 0}, 2*maxReportEntries)))
	if len(r.services) != maxReportEntries {
		t.Errorf("decoded %d services, want maxReportEntries", len(r.services))
	}
}

// FuzzLoadReport compares the load report decoder with protobuf's own decoder.
func FuzzLoadReport(f *testing.F) {
	seed, err := proto.Marshal(sample)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add([]byte{0x12, 0x80})
	f.Fuzz(func(t *testing.T, b []byte) {
		var read loadReport
		err := read.read(b)
		var whole loadstatsv3.LoadStatsRequest
		if proto.Unmarshal(b, &whole) != nil {
			return
		}
		if err != nil {
			t.Fatalf("decoding failed for a message that protobuf accepts: %v", err)
		}
		if b, err = proto.Marshal(&whole); err != nil { // Encoding again merges duplicate fields.
			t.Fatal(err)
		}
		must(t, read.read(b))
		if len(read.services) != len(whole.GetClusterStats()) {
			t.Fatalf("%d services, want %d", len(read.services), len(whole.GetClusterStats()))
		}
		for i, c := range whole.GetClusterStats() {
			endpoints := 0
			for _, l := range c.GetUpstreamLocalityStats() {
				endpoints += max(1, len(l.GetUpstreamEndpointStats()))
			}
			if s := read.services[i]; (c.GetClusterServiceName() != "" && len(c.GetClusterServiceName()) < maxNameLen && s.Name != c.GetClusterServiceName()) || len(s.Targets) > endpoints {
				t.Errorf("decoded %+v from %v, want the same name and no extra targets", s, c)
			}
		}
	})
}
