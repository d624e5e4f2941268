//go:build ignore

// Calls starts a slow gRPC server and prints its port. For each target that it reads from stdin, it makes 1,100
// concurrent calls and prints a count of their outcomes.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	_ "google.golang.org/grpc/xds"
	"google.golang.org/protobuf/types/known/emptypb"
)

// slow answers every call after 3 s.
func slow(_ any, s grpc.ServerStream) error {
	if err := s.RecvMsg(&emptypb.Empty{}); err != nil {
		return err
	}
	time.Sleep(3 * time.Second)
	return s.SendMsg(&emptypb.Empty{})
}

func main() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	go grpc.NewServer(grpc.UnknownServiceHandler(slow)).Serve(l)
	fmt.Println(l.Addr().(*net.TCPAddr).Port)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		c, err := grpc.NewClient(lines.Text(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			panic(err)
		}
		call := func() string {
			if err := c.Invoke(context.Background(), "/any.Service/Call",
				&emptypb.Empty{}, &emptypb.Empty{}); err != nil {
				return status.Convert(err).Message()
			}
			return "OK"
		}
		call() // Establish the connection first.
		var wg sync.WaitGroup
		var mu sync.Mutex
		seen := map[string]int{}
		for range 1100 {
			wg.Go(func() {
				got := call()
				mu.Lock()
				defer mu.Unlock()
				seen[got]++
			})
		}
		wg.Wait()
		json.NewEncoder(os.Stdout).Encode(seen)
	}
}
