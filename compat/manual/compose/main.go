// Command go is a server that registers itself at the address of its container. Its argument is a member of the pool.
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/upstream"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: server MEMBER")
	}
	host, err := os.Hostname()
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	hello := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello from Go") })
	server := &http.Server{Addr: host + ":9000", Handler: hello, ReadHeaderTimeout: 5 * time.Second}
	if err := upstream.ListenAndServe(ctx, server, upstream.Service{Name: "go"},
		upstream.WithSeeds(os.Args[1]), upstream.WithLogger(slog.Default())); err != nil {
		log.Fatal(err)
	}
}
