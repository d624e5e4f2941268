// Backend is a gRPC server that reports its address in each response. It responds after a few milliseconds, so that
// most callers have a call in flight at any time. If a file is given as the second argument, it responds only once that
// file exists, and SIGTERM kills it without a graceful stop.
package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
)

const answerTime = 2 * time.Millisecond

func main() {
	addr, patient := os.Args[1], len(os.Args) > 2
	var asked sync.Once
	lis, err := net.Listen("tcp", addr)
	if err != nil {
		panic(err)
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(
		func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			for time.Sleep(answerTime); patient && !exists(os.Args[2]); time.Sleep(answerTime) {
				asked.Do(func() { fmt.Println("asked") })
			}
			_ = grpc.SetHeader(ctx, metadata.Pairs("backend", addr))
			return next(ctx, req)
		}))
	healthv1.RegisterHealthServer(server, health.NewServer())
	if !patient {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, server.GracefulStop)
	}
	if err := server.Serve(lis); err != nil {
		panic(err)
	}
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
