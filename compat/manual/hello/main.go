package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os/signal"
	"syscall"

	"github.com/rollcall-fleet/rollcall/upstream"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello") })
	server := &http.Server{Addr: ":9001"}
	err := upstream.ListenAndServe(ctx, server, upstream.Service{Name: "myservice"}, upstream.WithMachine())
	if err != nil {
		log.Fatal(err)
	}
}
