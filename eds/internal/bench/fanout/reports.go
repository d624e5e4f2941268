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
	maxReportCPUShare = 0.25 // Fraction of a core.
	maxReportExtraMB  = 60   // Peak memory beyond that of the same connections without reports.
)

// measureLoadReports measures the server's cost when every client sends a load report for 100 endpoints each second.
func measureLoadReports(ctx context.Context, b *bench, w io.Writer) error {
	c, err := b.startServer("rollcall")
	if err != nil {
		return err
	}
	defer c.stop()
	const endpoints = 100
	if _, err := c.send(command{Do: doLoad, Load: dataSize{1, endpoints}}); err != nil {
		return err
	}
	report, err := encodeReport(endpoints)
	if err != nil {
		return err
	}
	n, duration := scaled(b, 1_000), 10*time.Second
	if b.short {
		duration = 2 * time.Second
	}
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	conns := make([]*grpc.ClientConn, n)
	for i := range conns {
		if conns[i], err = dialReady(ctx, c.hello.GRPC); err != nil {
			return err
		}
		defer conns[i].Close()
	}
	withoutReports, err := c.send(command{Do: doStats})
	if err != nil {
		return err
	}
	failed := make(chan error, n)
	for _, conn := range conns {
		running.Go(func() { failed <- sendReports(ctx, conn, report) })
	}
	time.Sleep(3 * time.Second) // Let all clients open their streams.
	before, err := c.send(command{Do: doStats})
	if err != nil {
		return err
	}
	time.Sleep(duration)
	after, err := c.send(command{Do: doStats})
	if err != nil {
		return err
	}
	select {
	case err := <-failed:
		return fmt.Errorf("load-reporting client: %w", err)
	default:
	}
	share := float64(after.CPUBefore-before.CPU) / float64(duration)
	fmt.Fprintf(w, "\nload reports of %d clients with %d endpoints each, every second\n  %.1f %% of a core; "+
		"connections alone: peak %d MB, live %d MB; with reports: peak %d MB, live %d MB\n",
		n, endpoints, 100*share, withoutReports.Peak>>20, withoutReports.Live>>20, after.Peak>>20, after.Live>>20)
	printVerdict(w, "% of a core at most", 100*maxReportCPUShare, share <= maxReportCPUShare)
	extraMB := (after.Peak - withoutReports.Peak) >> 20
	printVerdict(w, "peak MB more at most", maxReportExtraMB, extraMB <= maxReportExtraMB)
	return nil
}

// encodeReport returns the encoded load report of an Envoy that has sent requests to every endpoint.
func encodeReport(endpoints int) (encodedMessage, error) {
	all := &endpointv3.UpstreamLocalityStats{Locality: &corev3.Locality{Region: "eu", Zone: "a"}}
	for i := range endpoints {
		addr := endpointAddr(i)
		all.UpstreamEndpointStats = append(all.UpstreamEndpointStats, &endpointv3.UpstreamEndpointStats{
			Address:                 envoyconfig.Socket(addr.Addr().String(), addr.Port()),
			TotalSuccessfulRequests: 100,
			TotalIssuedRequests:     101,
			TotalRequestsInProgress: 3,
			TotalErrorRequests:      1,
		})
	}
	return proto.Marshal(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{
		{
			ClusterName:           "backend",
			ClusterServiceName:    serviceName(0),
			UpstreamLocalityStats: []*endpointv3.UpstreamLocalityStats{all},
		},
	}})
}

// dialReady returns an established connection. Connections are opened before the measurement, because an Envoy has one
// even without load reports.
func dialReady(ctx context.Context, addr string) (*grpc.ClientConn, error) {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(passthroughCodec{})))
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
func sendReports(ctx context.Context, conn *grpc.ClientConn, report encodedMessage) error {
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
type encodedMessage []byte

// passthroughCodec is gRPC's protobuf codec, except that it sends an encodedMessage as is.
type passthroughCodec struct{}

func (passthroughCodec) Name() string { return "proto" }

func (passthroughCodec) Marshal(v any) (mem.BufferSlice, error) {
	if b, ok := v.(encodedMessage); ok {
		return mem.BufferSlice{mem.SliceBuffer(b)}, nil
	}
	return encoding.GetCodecV2("proto").Marshal(v)
}

func (passthroughCodec) Unmarshal(data mem.BufferSlice, v any) error {
	return encoding.GetCodecV2("proto").Unmarshal(data, v)
}
