package draining

import (
	"context"
	"fmt"
	"net"
	"testing"

	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// firstReports passes on the size of the first report of each stream, and refuses the stream.
type firstReports struct {
	loadstatsv3.UnimplementedLoadReportingServiceServer
	sizes chan int
}

func (f firstReports) StreamLoadStats(stream loadstatsv3.LoadReportingService_StreamLoadStatsServer) error {
	if report, err := stream.Recv(); err == nil {
		select {
		case f.sizes <- proto.Size(report):
		default:
		}
	}
	return status.Error(codes.Unavailable, "report elsewhere")
}

// The first report lists all of Envoy's extensions, so it grows with each release. Envoy does not retry a larger one, and every
// stop after its start would wait 5 s for its reports.
func TestFirstLoadReportIsSmallEnoughForEnvoyToRetry(t *testing.T) {
	harness.Parallel(t)
	const (
		retryLimit = 64 << 10
		margin     = 2 << 10 // For a longer node ID and metadata.
	)
	h, reports := harness.New(t), firstReports{sizes: make(chan int, 1)}
	listener := must.Get(net.Listen("tcp", h.Addresses.XDS))(t)
	server := grpc.NewServer()
	loadstatsv3.RegisterLoadReportingServiceServer(server, reports)
	go func() { _ = server.Serve(listener) }() // It returns only when the server is stopped.
	t.Cleanup(server.Stop)
	must.Get(h.StartDynamicEnvoy(string(envoy.DeltaADS)))(t)
	select {
	case size := <-reports.sizes:
		t.Logf("the first report has %d bytes", size)
		if size > retryLimit-margin {
			t.Errorf("the first report has %d bytes, and Envoy retries only %d: stop relying on loadReportConfig's retries", size, retryLimit)
		}
	case <-harness.Context(t).Done():
		t.Fatal("Envoy sent no report")
	}
}

func TestLoadReportsSkipAServerThatIsDownWithoutADelay(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddUpstream()
	down := harness.FreeAddresses(t).XDS
	// A subscription that is late on a busy machine can still cause one wait.
	const starts, tolerated = 6, 2
	waits := 0
	for range starts {
		proxy := p.AddDynamicEnvoy(envoy.DeltaADS, "--eds", p.At[1].XDS+","+down)
		awaitReportsAtConnectedServer(p, "Envoy's start")
		if must.Get(p.Admin.ReopenedReportStreams(harness.Context(t)))(t) > 0 {
			waits++
		}
		must.NoError(t, proxy.Stop(harness.Context(t)))
	}
	if waits > tolerated {
		t.Errorf("at %d of %d starts, Envoy has had to wait to open a new stream", waits, starts)
	}
}

// Envoy opens a new stream of load reports 5 s after it has lost one, and that stream finds no server either.
func TestEnvoyOutlivesAnOutageOfAllServersAndFindsTheOneThatWasDownAtItsStart(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	u := p.AddUpstream("--join", p.At[1].Gossip)
	p.Servers[1].Kill()
	p.AddDynamicEnvoy(envoy.DeltaADS, "--eds", p.At[1].XDS)
	awaitReportsAtConnectedServer(p, "Envoy's start")
	p.Servers[0].Kill()
	p.Eventually("Envoy has tried to report twice more", func(ctx context.Context) error {
		n, err := p.Admin.ReopenedReportStreams(ctx)
		if err == nil && n < 3 {
			err = fmt.Errorf("it has lost %d streams", n)
		}
		return err
	})
	p.AwaitServiceUpstreams(p.Service, u)
	p.Start(1)
	awaitReportsAtConnectedServer(p, "the second server's return")
}
