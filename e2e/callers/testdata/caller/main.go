// Caller is a proxyless gRPC client. It reads a number from each line of stdin, makes that many calls, and prints a
// line of JSON with the number of calls per backend and per failure code. caller.py does the same.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"os"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	_ "google.golang.org/grpc/xds"
)

func main() {
	conn, err := grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		panic(err)
	}
	client := healthv1.NewHealthClient(conn)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		n, _ := strconv.Atoi(lines.Text())
		seen := make(map[string]int)
		for range n {
			seen[call(client)]++
		}
		_ = json.NewEncoder(os.Stdout).Encode(seen)
	}
}

func call(client healthv1.HealthClient) string {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var header metadata.MD
	var server peer.Peer
	if _, err := client.Check(ctx, &healthv1.HealthCheckRequest{}, grpc.Header(&header), grpc.Peer(&server)); err != nil {
		os.Stderr.WriteString(err.Error() + "\n")
		return status.Code(err).String()
	}
	if backend := header.Get("backend"); len(backend) > 0 {
		return backend[0]
	}
	return server.Addr.String() // The sample upstream does not send the header.
}
