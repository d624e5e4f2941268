// Command calls is both ends of calls between services.
//
// Its argument selects the behaviour:
//
//	serve     serves HTTP and WebSockets on port 8080 and gRPC on port 9090, and has no graceful shutdown
//	graceful  is like serve, but on SIGTERM it closes its ports and finishes the calls in flight
//	call      calls the services cart and pay until SIGTERM, and prints each failure and then the totals
//	trace     is like call, but appends a line of JSON for each call to the file in its second argument
package main

import (
	"context"
	"encoding/json"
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
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	var err error
	switch os.Args[1] {
	case "serve":
		stop()
		err = serve(context.Background())
	case "graceful":
		err = serve(ctx)
	case "call":
		err = countCalls(ctx)
	case "trace":
		err = traceCalls(ctx, os.Args[2])
	}
	if err != nil {
		log.Fatal(err)
	}
}

// serve shuts down gracefully when ctx is done.
func serve(ctx context.Context) error {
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
	failed := make(chan error, 2)
	go func() { failed <- server.Serve(listener) }()

	http.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "cart, hops=%s.", r.Header.Get("X-Rollcall-Hops"))
	})
	http.HandleFunc("POST /", func(http.ResponseWriter, *http.Request) { time.Sleep(workTime) })
	var busy sync.WaitGroup // Shutdown does not wait for WebSockets.
	http.HandleFunc("GET /echo", func(w http.ResponseWriter, r *http.Request) {
		busy.Add(1)
		defer busy.Done()
		websocket.Handler(func(conn *websocket.Conn) {
			time.Sleep(workTime)
			_, _ = io.Copy(conn, conn)
		}).ServeHTTP(w, r)
	})
	web := &http.Server{Addr: ":8080"}
	go func() { failed <- web.ListenAndServe() }()

	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	busy.Go(server.GracefulStop)
	err = web.Shutdown(context.Background())
	busy.Wait()
	return err
}

func countCalls(ctx context.Context) error {
	var total, failed atomic.Int64
	err := callUntilStopped(ctx, func(kind string, _ time.Time, err error) {
		total.Add(1)
		if err != nil {
			failed.Add(1)
			log.Printf("%s: %v", kind, err)
		}
	})
	fmt.Printf("%d of %d calls failed\n", failed.Load(), total.Load())
	return err
}

func traceCalls(ctx context.Context, path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer file.Close()
	return callUntilStopped(ctx, func(kind string, sent time.Time, err error) {
		line := map[string]any{"kind": kind, "sent": sent, "ended": time.Now()}
		if err != nil {
			line["error"] = err.Error()
		}
		if err := json.NewEncoder(file).Encode(line); err != nil {
			log.Fatal(err)
		}
	})
}

func callUntilStopped(ctx context.Context, report func(kind string, sent time.Time, err error)) error {
	pay, err := grpc.NewClient("passthrough:///pay:50051", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer pay.Close()
	keepAlive, oneShot := &http.Transport{}, &http.Transport{DisableKeepAlives: true}
	var callers sync.WaitGroup
	for kind, call := range map[string]func() error{
		"keep-alive":     func() error { return post(keepAlive, "http://cart:8080/") },
		"new connection": func() error { return post(oneShot, "http://cart/") },
		"gRPC":           func() error { return checkHealth(pay) },
		"WebSocket":      echo,
	} {
		callers.Go(func() {
			for ctx.Err() == nil {
				sent := time.Now()
				report(kind, sent, call())
				time.Sleep(pause)
			}
		})
	}
	callers.Wait()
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
