// Command payments is a gRPC server that registers itself with rollcall's Go library. See
// docs/applications.md.
package main

import (
	"context"
	"log"
	"net"
	"os/signal"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/rollcall-fleet/rollcall/upstream"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	listener, err := net.Listen("tcp", ":9002") // #nosec G102 -- Envoys on other machines connect to this port.
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer()
	healthv1.RegisterHealthServer(server, health.NewServer())
	go func() {
		if err := server.Serve(listener); err != nil {
			log.Fatal(err)
		}
	}()

	// WithMachine uses the fleet that this machine has joined, or else the EDS server on 127.0.0.1.
	payments, err := upstream.Register(ctx, listener, upstream.Service{Name: "payments"}, upstream.WithMachine())
	if err != nil {
		log.Fatal(err)
	}
	<-ctx.Done()

	// Drain before the server stops, so that clients have moved to other endpoints by then.
	if err := payments.Drain(context.Background()); err != nil {
		log.Print(err)
	}
	server.GracefulStop()
	if err := payments.Close(); err != nil {
		log.Print(err)
	}
}
