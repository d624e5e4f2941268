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

// reporter opens a stream of load reports, and returns what the server asks for.
func reporter(t *testing.T, s *runningServer, node *corev3.Node) (loadstatsv3.LoadReportingService_StreamLoadStatsClient, *loadstatsv3.LoadStatsResponse) {
	t.Helper()
	stream, err := loadstatsv3.NewLoadReportingServiceClient(s.conn).StreamLoadStats(t.Context())
	must(t, err)
	must(t, stream.Send(&loadstatsv3.LoadStatsRequest{Node: node}))
	asked, err := stream.Recv()
	must(t, err)
	return stream, asked
}

// reports waits until the load of a service fits.
func (s *runningServer) reports(t *testing.T, service string, fits func(loadstats.Loads) bool) {
	t.Helper()
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(patience); !fits(s.loads.Loads(service)); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the load of %s is %+v", service, s.loads.Loads(service))
		}
	}
}

func TestClientReportsOnlyEndpointsOfServicesThatItMayRead(t *testing.T) {
	s := start(t, Options{Policy: always(func(id, service string) bool { return id == "envoy-1" && service != "theirs" })})
	s.Update(settled(service("mine", hostA), service("theirs", hostB)))
	stream, asked := reporter(t, s, node)
	if !asked.GetSendAllClusters() || !asked.GetReportEndpointGranularity() || asked.GetLoadReportingInterval().AsDuration() != time.Second {
		t.Errorf("the server asks for %v", asked)
	}
	count := func(addr string) *endpointv3.UpstreamEndpointStats {
		return &endpointv3.UpstreamEndpointStats{Address: socketAddress(addr), TotalRequestsInProgress: 2}
	}
	must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{
		loadOf("a", "theirs", count(hostB)), loadOf("b", "unknown", count(hostA)), loadOf("c", "mine", count(hostA), count(hostC)),
	}}))
	s.reports(t, "mine", func(l loadstats.Loads) bool { return l.Clients == 1 && l.Total.Active == 2 })
	for range 3 {
		must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{loadOf("c", "mine", count(hostA), count(hostA))}}))
	}
	s.reports(t, "mine", func(l loadstats.Loads) bool { return l.Clients == 1 && l.Total.Active == 4 })
	if all := s.loads.Totals(); len(all) != 1 {
		t.Errorf("it believes %+v", all)
	}
	must(t, stream.CloseSend())
	s.reports(t, "mine", func(l loadstats.Loads) bool { return l.Clients == 0 })
}

func TestReportsThatComeTooOftenWait(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	stream, _ := reporter(t, s, node)
	began := time.Now()
	for range 5 {
		must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{
			loadOf("web", "web", &endpointv3.UpstreamEndpointStats{Address: socketAddress(hostA), TotalSuccessfulRequests: 1}),
		}}))
	}
	s.reports(t, "web", func(loadstats.Loads) bool { return s.loads.Totals()["web"].Done == 5 })
	if took := time.Since(began); took < 2*loadstats.FastInterval {
		t.Errorf("5 reports were taken within %v", took)
	}
}

func TestReporterWithAnUnusableNodeIsRefused(t *testing.T) {
	s := start(t, Options{})
	stream, err := loadstatsv3.NewLoadReportingServiceClient(s.conn).StreamLoadStats(t.Context())
	must(t, err)
	must(t, stream.Send(&loadstatsv3.LoadStatsRequest{Node: &corev3.Node{Id: "a\nb"}}))
	if _, err := stream.Recv(); status.Code(err) != codes.InvalidArgument {
		t.Errorf("the answer is %v", err)
	}
}

// A gRPC program that is done ends its stream for discovery; some keep the one for reports, and do
// not end while it stands. An Envoy keeps both.
func TestReportsOfAProgramEndWithItsDiscovery(t *testing.T) {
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
			reports, _ := reporter(t, s, who)
			ended := make(chan error, 1)
			go func() { _, err := reports.Recv(); ended <- err }()
			must(t, discovery.CloseSend())
			_, err = discovery.Recv()
			select {
			case got := <-ended:
				if !ends || !errors.Is(got, io.EOF) {
					t.Errorf("discovery ended with %v, and the reports with %v", err, got)
				}
			case <-time.After(map[bool]time.Duration{true: patience, false: 50 * time.Millisecond}[ends]):
				if ends {
					t.Error("the reports go on")
				}
			}
		})
	}
}
