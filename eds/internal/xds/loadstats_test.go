package xds

import (
	"errors"
	"io"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
)

// openLoadStream opens a load reporting stream, and returns it with the server's first response.
func openLoadStream(t *testing.T, s *runningServer, node *corev3.Node) (loadstatsv3.LoadReportingService_StreamLoadStatsClient, *loadstatsv3.LoadStatsResponse) {
	t.Helper()
	stream, err := loadstatsv3.NewLoadReportingServiceClient(s.conn).StreamLoadStats(t.Context())
	must(t, err)
	must(t, stream.Send(&loadstatsv3.LoadStatsRequest{Node: node}))
	asked, err := stream.Recv()
	must(t, err)
	return stream, asked
}

// awaitLoad waits until the load of a service satisfies the condition.
func (s *runningServer) awaitLoad(t *testing.T, service string, matches func(loadstats.Loads) bool) {
	t.Helper()
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(patience); !matches(s.loads.Loads(service)); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for the expected load of %s, which is %+v", service, s.loads.Loads(service))
		}
	}
}

func TestLoadReportsForDeniedServicesAndUnknownEndpointsAreIgnored(t *testing.T) {
	s := start(t, Options{Policy: fixedPolicy(func(id, service string) bool { return id == "envoy-1" && service != "theirs" })})
	s.Update(settled(service("mine", hostA), service("theirs", hostB)))
	stream, asked := openLoadStream(t, s, node)
	if !asked.GetSendAllClusters() || !asked.GetReportEndpointGranularity() || asked.GetLoadReportingInterval().AsDuration() != time.Second {
		t.Errorf("the server requested %v, want all clusters, by endpoint, every second", asked)
	}
	count := func(addr string) *endpointv3.UpstreamEndpointStats {
		return &endpointv3.UpstreamEndpointStats{Address: socketAddress(addr), TotalRequestsInProgress: 2}
	}
	must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{
		loadOf("a", "theirs", count(hostB)), loadOf("b", "unknown", count(hostA)), loadOf("c", "mine", count(hostA), count(hostC)),
	}}))
	s.awaitLoad(t, "mine", func(l loadstats.Loads) bool { return l.Clients == 1 && l.Total.Active == 2 })
	for range 3 {
		must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{loadOf("c", "mine", count(hostA), count(hostA))}}))
	}
	s.awaitLoad(t, "mine", func(l loadstats.Loads) bool { return l.Clients == 1 && l.Total.Active == 4 })
	if all := s.loads.Totals(); len(all) != 1 {
		t.Errorf("the totals are %+v, want only the allowed service", all)
	}
	must(t, stream.CloseSend())
	s.awaitLoad(t, "mine", func(l loadstats.Loads) bool { return l.Clients == 0 })
}

func TestFrequentLoadReportsAreThrottled(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	stream, _ := openLoadStream(t, s, node)
	began := time.Now()
	for range 5 {
		must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{
			loadOf("web", "web", &endpointv3.UpstreamEndpointStats{Address: socketAddress(hostA), TotalSuccessfulRequests: 1}),
		}}))
	}
	s.awaitLoad(t, "web", func(loadstats.Loads) bool { return s.loads.Totals()["web"].Done == 5 })
	if took := time.Since(began); took < 2*loadstats.FastInterval {
		t.Errorf("5 reports were processed within %v, want at least twice FastInterval", took)
	}
}

func TestLoadReportWithAnInvalidNodeIDIsRejected(t *testing.T) {
	s := start(t, Options{})
	stream, err := loadstatsv3.NewLoadReportingServiceClient(s.conn).StreamLoadStats(t.Context())
	must(t, err)
	must(t, stream.Send(&loadstatsv3.LoadStatsRequest{Node: &corev3.Node{Id: "a\nb"}}))
	if _, err := stream.Recv(); status.Code(err) != codes.InvalidArgument {
		t.Errorf("the stream closed with %v, want InvalidArgument", err)
	}
}

// A gRPC application closes its discovery stream when it is done. Some gRPC libraries leave the load reporting stream
// open, which keeps the process from exiting. An Envoy keeps both streams.
func TestClosingTheADSStreamClosesTheLRSStreamOnlyForGRPCClients(t *testing.T) {
	for agent, ends := range map[string]bool{"gRPC Node Pure JS": true, "envoy": false} {
		t.Run(agent, func(t *testing.T) {
			s := start(t, Options{})
			s.Update(settled(service("web", hostA)))
			who := &corev3.Node{Id: "n", UserAgentName: agent}
			discovery, err := discoveryv3.NewAggregatedDiscoveryServiceClient(s.conn).StreamAggregatedResources(t.Context())
			must(t, err)
			must(t, discovery.Send(&discoveryv3.DiscoveryRequest{Node: who, TypeUrl: resource.EndpointType, ResourceNames: []string{"web"}}))
			_, err = discovery.Recv()
			must(t, err)
			reports, _ := openLoadStream(t, s, who)
			ended := make(chan error, 1)
			go func() { _, err := reports.Recv(); ended <- err }()
			must(t, discovery.CloseSend())
			_, err = discovery.Recv()
			select {
			case got := <-ended:
				if !ends || !errors.Is(got, io.EOF) {
					t.Errorf("discovery closed with %v and the load stream with %v, want EOF for gRPC and an open stream for Envoy",
						err, got)
				}
			case <-time.After(map[bool]time.Duration{true: patience, false: 50 * time.Millisecond}[ends]):
				if ends {
					t.Error("the load stream is still open, want it closed")
				}
			}
		})
	}
}
