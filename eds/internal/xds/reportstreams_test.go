package xds

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// envoyProcess returns the node of an Envoy that `rollcall envoy run` has started.
func envoyProcess(t *testing.T, id string) *corev3.Node {
	settings, err := structpb.NewStruct(map[string]any{"rollcall": map[string]any{"panic_threshold": 0, "process": id}})
	must(t, err)
	return &corev3.Node{Id: "envoy-1", Metadata: settings}
}

func startWithSubscriber(t *testing.T, opts Options, subscriber *corev3.Node) *runningServer {
	s := start(t, opts)
	s.Update(settled(service("web", hostA)))
	c := openDeltaADS(t, s.conn)
	c.send(&discoveryv3.DeltaDiscoveryRequest{Node: subscriber, ResourceNamesSubscribe: []string{"web"}})
	c.ack(next(t, c, "1", "web: "+hostA))
	s.eventually(t, "acknowledged", acked("web"))
	return s
}

// keepsReports sends two reports on a new stream, and reports whether the server has read the second one.
func (s *runningServer) keepsReports(t *testing.T, reporter *corev3.Node) bool {
	t.Helper()
	stream, _ := openLoadStream(t, s, reporter)
	for range 2 {
		_ = stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{ // Recv returns the error.
			loadOf("web", "web", &endpointv3.UpstreamEndpointStats{Address: socketAddress(hostA), TotalSuccessfulRequests: 1}),
		}})
	}
	must(t, stream.CloseSend())
	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		t.Fatalf("the stream ended with %v, want no error", err)
	}
	return s.loads.DrainCounts()["web"].Done == 2
}

func TestReportsAreRedirectedOnlyIfTheirEnvoyMaySubscribeAtAPeer(t *testing.T) {
	for name, tt := range map[string]struct {
		reporter *corev3.Node
		peers    int
		kept     bool
	}{
		"the subscriber":             {envoyProcess(t, "old"), 1, true},
		"another Envoy":              {&corev3.Node{Id: "envoy-2"}, 1, false},
		"its successor in a reload":  {envoyProcess(t, "new"), 1, false},
		"another Envoy, but no peer": {&corev3.Node{Id: "envoy-2"}, 0, true},
		"a gRPC application":         {&corev3.Node{Id: "app", UserAgentName: "gRPC Go"}, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := startWithSubscriber(t, Options{CountReportPeers: func() int { return tt.peers }}, envoyProcess(t, "old"))
			if got := s.keepsReports(t, tt.reporter); got != tt.kept {
				t.Errorf("kept is %v", got)
			}
		})
	}
}

func TestEnvoyThatKeepsComingBackKeepsItsReports(t *testing.T) {
	s := start(t, Options{CountReportPeers: func() int { return 1 }})
	s.Update(settled(service("web", hostA)))
	for earlier := range maxReportRedirects + 1 {
		if got := s.keepsReports(t, node); got != (earlier == maxReportRedirects) {
			t.Errorf("after %d redirects, kept is %v", earlier, got)
		}
	}
}

// refusesReports opens a stream as an Envoy with rollcall's retry policy does, and reports whether the server refuses it.
func (s *runningServer) refusesReports(t *testing.T, reporter *corev3.Node) bool {
	t.Helper()
	ctx := metadata.AppendToOutgoingContext(t.Context(), envoyconfig.RetriesReportsHeader, "1")
	stream, err := loadstatsv3.NewLoadReportingServiceClient(s.conn).StreamLoadStats(ctx)
	must(t, err)
	must(t, stream.Send(&loadstatsv3.LoadStatsRequest{Node: reporter}))
	_, err = stream.Recv()
	if err != nil && status.Code(err) != codes.Unavailable {
		t.Fatalf("the stream ended with %v, which Envoy would not retry", err)
	}
	return err != nil
}

func TestNewReportsAreRefusedOnlyIfTheirEnvoyMaySubscribeAtAPeer(t *testing.T) {
	for name, tt := range map[string]struct {
		process string
		peers   int
		refused bool
	}{
		"the subscriber":             {"old", 1, false},
		"its successor in a reload":  {"new", 1, true},
		"its successor, but no peer": {"new", 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := startWithSubscriber(t, Options{CountReportPeers: func() int { return tt.peers }}, envoyProcess(t, "old"))
			if got := s.refusesReports(t, envoyProcess(t, tt.process)); got != tt.refused {
				t.Errorf("refused is %v", got)
			}
		})
	}
}

func TestEnvoyThatCannotRepeatItsFirstMessageIsNotRefused(t *testing.T) {
	s := start(t, Options{CountReportPeers: func() int { return 1 }})
	s.Update(settled(service("web", hostA)))
	for minor, want := range map[uint32]bool{36: false, 37: true} {
		reporter := envoyProcess(t, "any")
		reporter.UserAgentVersionType = &corev3.Node_UserAgentBuildVersion{UserAgentBuildVersion: &corev3.BuildVersion{
			Version: &typev3.SemanticVersion{MajorNumber: 1, MinorNumber: minor},
		}}
		if got := s.refusesReports(t, reporter); got != want {
			t.Errorf("for Envoy 1.%d, refused is %v", minor, got)
		}
	}
}

func TestEnvoyThatReportsElsewhereOnPurposeIsRefusedAndRedirectedOnlyAFewTimes(t *testing.T) {
	s := start(t, Options{CountReportPeers: func() int { return 1 }})
	s.Update(settled(service("web", hostA)))
	for earlier := range maxReportRedirects + 1 {
		if got := s.refusesReports(t, node); got != (earlier < maxReportRedirects) {
			t.Errorf("after %d refusals, refused is %v", earlier, got)
		}
	}
	if s.keepsReports(t, node) {
		t.Error("the refusals have used up the redirects, so the wrong server keeps an Envoy that was slow to subscribe")
	}
}

func TestRedirectsAreForgottenButAKeptStreamStays(t *testing.T) {
	s := start(t, Options{CountReportPeers: func() int { return 1 }})
	newReporter := func() *loadReporter { return &loadReporter{server: s.Server, isEnvoy: true} }
	now, kept := time.Now(), newReporter()
	for range maxReportRedirects {
		newReporter().shouldRedirect(now)
	}
	if kept.shouldRedirect(now) || kept.shouldRedirect(now.Add(time.Hour)) {
		t.Error("a stream is redirected after the server has given up")
	}
	if !newReporter().shouldRedirect(now.Add(time.Hour)) {
		t.Error("a later stream is not redirected")
	}
}

func TestDrainDoesNotTakeMissingReportsForAnIdleEndpoint(t *testing.T) {
	for name, tt := range map[string]struct {
		after, drainAge, awaitsFor time.Duration
		busyAtPeer, bare, idle     bool
	}{
		"the reports are on their way":     {awaitsFor: time.Hour},
		"the drain has waited long enough": {drainAge: time.Hour, awaitsFor: time.Hour, idle: true},
		"the Envoy has had its time":       {after: 2 * time.Second, awaitsFor: time.Second, idle: true},
		"a peer sees a request":            {after: reportSearchTime, awaitsFor: time.Second, busyAtPeer: true},
		"no server sees a request":         {after: reportSearchTime, awaitsFor: time.Hour, idle: true},
		"the connections are watched":      {busyAtPeer: true, idle: true},
		"no reports are expected":          {awaitsFor: time.Hour, bare: true, idle: true},
	} {
		t.Run(name, func(t *testing.T) {
			subscriber := envoyProcess(t, "1")
			if tt.bare {
				subscriber = node
			}
			s := startWithSubscriber(t, Options{
				CountReportPeers: func() int { return 1 },
				IdleAtPeers:      func(loadstats.DrainingEndpoint, int, time.Time) bool { return !tt.busyAtPeer },
			}, subscriber)
			now := time.Now()
			e := loadstats.DrainingEndpoint{Service: "web", Addr: netip.MustParseAddrPort(hostA), QuietSince: now}
			e.RequestedAt = now.Add(tt.after - tt.drainAge)
			e.ReportWait = tt.awaitsFor
			if got := s.Idle(e, now.Add(tt.after)); got != tt.idle {
				t.Errorf("idle is %v", got)
			}
		})
	}
}

func TestOnlyServerStopsWaitingForReportsWithinTheDefaultTimeout(t *testing.T) {
	s := startWithSubscriber(t, Options{}, envoyProcess(t, "1"))
	now := time.Now()
	e := loadstats.DrainingEndpoint{
		Service: "web", Addr: netip.MustParseAddrPort(hostA), QuietSince: now, RequestedAt: now, ReportWait: time.Hour,
	}
	if !s.Idle(e, now.Add(9*time.Second)) {
		t.Error("the drain still waits for an Envoy that sends no reports")
	}
}

func TestDrainWaitsForReportsThatTryAServerWhichIsDown(t *testing.T) {
	s := startWithSubscriber(t, Options{HasOtherServers: func() bool { return true }}, envoyProcess(t, "1"))
	now := time.Now()
	e := loadstats.DrainingEndpoint{
		Service: "web", Addr: netip.MustParseAddrPort(hostA), QuietSince: now, RequestedAt: now, ReportWait: time.Hour,
	}
	if s.Idle(e, now.Add(10*time.Second)) {
		t.Error("the drain goes on before the Envoy's second attempt can have delivered a report")
	}
	if !s.Idle(e, now.Add(reportSearchTime)) {
		t.Error("the drain still waits for an Envoy that sends no reports")
	}
}

func TestDrainGoesOnOnceTheReportsHaveArrived(t *testing.T) {
	s := startWithSubscriber(t, Options{}, envoyProcess(t, "1"))
	now := time.Now()
	e := loadstats.DrainingEndpoint{
		Service: "web", Addr: netip.MustParseAddrPort(hostA), QuietSince: now, RequestedAt: now, ReportWait: time.Hour,
	}
	stream, _ := openLoadStream(t, s, envoyProcess(t, "1"))
	if s.Idle(e, now.Add(5*time.Second)) {
		t.Error("the endpoint is idle before the stream's first report")
	}
	must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{loadOf("web", "web")}}))
	s.awaitLoad(t, "web", func(loadstats.Loads) bool { return s.Idle(e, now) })
}

func TestOperatorsDrainWaitsForANewEnvoyWhoseFirstReportOmitsTheService(t *testing.T) {
	s := startWithSubscriber(t, Options{}, envoyProcess(t, "1"))
	isIdle := func(quietSince time.Time) bool {
		e := loadstats.DrainingEndpoint{
			Service: "web", Addr: netip.MustParseAddrPort(hostA), ServedSince: quietSince.Add(-time.Hour),
			QuietSince: quietSince, RequestedAt: quietSince,
		}
		return s.Idle(s.sinceNewestEnvoy(e), quietSince)
	}
	quietSince := time.Now()
	if !isIdle(quietSince) {
		t.Error("the drain waits for an Envoy that sends no reports")
	}
	stream, _ := openLoadStream(t, s, envoyProcess(t, "1"))
	must(t, stream.Send(&loadstatsv3.LoadStatsRequest{}))
	process := s.ledger.ListSubscribers("web")[0].Process
	s.awaitLoad(t, "web", func(loadstats.Loads) bool { return s.reportStreams.has(process) })
	if isIdle(quietSince) {
		t.Error("a report without the service shows that its requests have finished")
	}
	must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{loadOf("web", "web")}}))
	s.awaitLoad(t, "web", func(loadstats.Loads) bool { return isIdle(quietSince) })
}

// The slowest case is a kept stream of an Envoy that does not subscribe here.
func BenchmarkRedirectCheck(b *testing.B) {
	for _, envoys := range []int{10, 10_000} {
		b.Run(fmt.Sprint(envoys, " Envoys"), func(b *testing.B) {
			s, now := start(b, Options{CountReportPeers: func() int { return 1 }}), time.Now()
			for i := range envoys {
				c, _ := s.ledger.Open(ledger.TransportDeltaADS, "10.0.0.1:1", now)
				s.ledger.RecordRequest(c, fmt.Sprint("envoy-", i), false, now)
			}
			r := &loadReporter{server: s.Server, isEnvoy: true, isKept: true}
			for b.Loop() {
				r.shouldRedirect(now)
			}
		})
	}
}
