// Command calls is both ends of calls between services.
//
// With the argument "serve", it serves HTTP and WebSockets on port 8080 and gRPC on port 9090, and has no graceful shutdown.
// With "call", it calls them as the services cart and pay until SIGTERM. It prints each failure, and then the totals.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
)

const (
	// workTime keeps a call of each kind in flight most of the time, so that a stop without a drain would cut it off.
	workTime = 200 * time.Millisecond
	pause    = 20 * time.Millisecond
	timeout  = 20 * time.Second

	// workHeader tells a call from the agent's health check, which uses the same method and must be answered at once.
	workHeader = "work"
)

func main() {
	if os.Args[1] == "serve" {
		log.Fatal(serve())
	}
	if err := callUntilStopped(); err != nil {
		log.Fatal(err)
	}
}

func serve() error {
	listener, err := net.Listen("tcp", ":9090")
	if err != nil {
		return err
	}
	slowly := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if len(metadata.ValueFromIncomingContext(ctx, workHeader)) > 0 {
			time.Sleep(workTime)
		}
		return handle(ctx, request)
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(slowly))
	healthpb.RegisterHealthServer(server, health.NewServer())
	go func() { log.Fatal(server.Serve(listener)) }()

	http.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "cart, hops=%s.", r.Header.Get("X-Rollcall-Hops"))
	})
	http.HandleFunc("POST /", func(http.ResponseWriter, *http.Request) { time.Sleep(workTime) })
	http.Handle("GET /echo", websocket.Handler(func(conn *websocket.Conn) {
		time.Sleep(workTime)
		_, _ = io.Copy(conn, conn)
	}))
	return http.ListenAndServe(":8080", nil)
}

func callUntilStopped() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	pay, err := grpc.NewClient("passthrough:///pay:50051", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer pay.Close()
	keepAlive, oneShot := &http.Transport{}, &http.Transport{DisableKeepAlives: true}
	var (
		total, failed atomic.Int64
		callers       sync.WaitGroup
	)
	for kind, call := range map[string]func() error{
		"keep-alive":     func() error { return post(keepAlive, "http://cart:8080/") },
		"new connection": func() error { return post(oneShot, "http://cart/") },
		"gRPC":           func() error { return checkHealth(pay) },
		"WebSocket":      echo,
	} {
		callers.Go(func() {
			for ctx.Err() == nil {
				if err := call(); err != nil {
					failed.Add(1)
					log.Printf("%s: %v", kind, err)
				}
				total.Add(1)
				time.Sleep(pause)
			}
		})
	}
	callers.Wait()
	fmt.Printf("%d of %d calls failed\n", failed.Load(), total.Load())
	return nil
}

func post(transport *http.Transport, url string) error {
	client := http.Client{Transport: transport, Timeout: timeout}
	response, err := client.Post(url, "text/plain", strings.NewReader("item"))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

func checkHealth(conn *grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, workHeader, "yes")
	_, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	return err
}

func echo() error {
	conn, err := websocket.Dial("ws://cart:3000/echo", "", "http://cart")
	if err != nil {
		return err
	}
	defer conn.Close()
	var reply string
	return errors.Join(conn.SetDeadline(time.Now().Add(timeout)), websocket.Message.Send(conn, "item"),
		websocket.Message.Receive(conn, &reply))
}
