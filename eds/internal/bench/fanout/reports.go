package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// Performance targets for load reports.
const (
	reportShare = 0.25 // Fraction of a core.
	reportPeak  = 60   // Peak memory beyond that of the same connections without reports.
)

// measureLoadReports measures the server's cost when every client sends a load report for 100 endpoints each second.
func reports(ctx context.Context, b *bench, w io.Writer) error {
	c, err := b.start("rollcall")
	if err != nil {
		return err
	}
	defer c.stop()
	const endpoints = 100
	if _, err := c.tell(order{Do: doLoad, Load: load{1, endpoints}}); err != nil {
		return err
	}
	report, err := reportOf(endpoints)
	if err != nil {
		return err
	}
	n, length := count(b, 1_000), 10*time.Second
	if b.short {
		length = 2 * time.Second
	}
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	conns := make([]*grpc.ClientConn, n)
	for i := range conns {
		if conns[i], err = ready(ctx, c.hello.GRPC); err != nil {
			return err
		}
		defer conns[i].Close()
	}
	alone, err := c.tell(order{Do: doStats})
	if err != nil {
		return err
	}
	failed := make(chan error, n)
	for _, conn := range conns {
		running.Go(func() { failed <- reporter(ctx, conn, report) })
	}
	time.Sleep(3 * time.Second) // Let all clients open their streams.
	before, err := c.tell(order{Do: doStats})
	if err != nil {
		return err
	}
	time.Sleep(length)
	after, err := c.tell(order{Do: doStats})
	if err != nil {
		return err
	}
	select {
	case err := <-failed:
		return fmt.Errorf("a client that reports: %w", err)
	default:
	}
	share := float64(after.CPUBefore-before.CPU) / float64(length)
	fmt.Fprintf(w, "\nload reports of %d clients with %d endpoints each, every second\n  %.1f %% of a core; connections alone: peak %d MB, live %d MB; with reports: peak %d MB, live %d MB\n",
		n, endpoints, 100*share, alone.Peak>>20, alone.Live>>20, after.Peak>>20, after.Live>>20)
	verdict(w, "% of a core at most", 100*reportShare, share <= reportShare)
	more := (after.Peak - alone.Peak) >> 20
	verdict(w, "peak MB more at most", reportPeak, more <= reportPeak)
	return nil
}

// encodeReport returns the encoded load report of an Envoy that has sent requests to every endpoint.
func reportOf(endpoints int) (encoded, error) {
	all := &endpointv3.UpstreamLocalityStats{Locality: &corev3.Locality{Region: "eu", Zone: "a"}}
	for i := range endpoints {
		addr := address(i)
		all.UpstreamEndpointStats = append(all.UpstreamEndpointStats, &endpointv3.UpstreamEndpointStats{
			Address: envoyconfig.Socket(addr.Addr().String(), addr.Port()), TotalSuccessfulRequests: 100, TotalIssuedRequests: 101, TotalRequestsInProgress: 3, TotalErrorRequests: 1,
		})
	}
	return proto.Marshal(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{
		{ClusterName: "backend", ClusterServiceName: name(0), UpstreamLocalityStats: []*endpointv3.UpstreamLocalityStats{all}},
	}})
}

// dialReady returns an established connection. Connections are opened before the measurement, because an Envoy has one
// even without load reports.
func ready(ctx context.Context, addr string) (*grpc.ClientConn, error) {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.ForceCodecV2(sender{})))
	if err != nil {
		return nil, err
	}
	conn.Connect()
	for state := conn.GetState(); state != connectivity.Ready; state = conn.GetState() {
		if !conn.WaitForStateChange(ctx, state) {
			return nil, ctx.Err()
		}
	}
	return conn, nil
}

// sendReports sends a load report every second until ctx is done.
func reporter(ctx context.Context, conn *grpc.ClientConn, report encoded) error {
	stream, err := loadstatsv3.NewLoadReportingServiceClient(conn).StreamLoadStats(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(&loadstatsv3.LoadStatsRequest{Node: &corev3.Node{Id: "reporter"}}); err != nil {
		return err
	}
	if _, err := stream.Recv(); err != nil {
		return err
	}
	next := time.NewTimer(rand.N(time.Second))
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-next.C:
		}
		if err := stream.SendMsg(report); err != nil {
			return err
		}
		next.Reset(time.Second)
	}
}

// encodedMessage is a message that was encoded in advance, so that the clients take as little CPU time as possible from
// the server on the same machine.
type encoded []byte

// passthroughCodec is gRPC's protobuf codec, except that it sends an encodedMessage as is.
type sender struct{}

func (sender) Name() string { return "proto" }

func (sender) Marshal(v any) (mem.BufferSlice, error) {
	if b, ok := v.(encoded); ok {
		return mem.BufferSlice{mem.SliceBuffer(b)}, nil
	}
	return encoding.GetCodecV2("proto").Marshal(v)
}

func (sender) Unmarshal(data mem.BufferSlice, v any) error {
	return encoding.GetCodecV2("proto").Unmarshal(data, v)
}
