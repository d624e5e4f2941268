package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: drain SERVICE IP:PORT")
	}
	if err := drain(context.Background(), os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

// drain returns nil once every Envoy has stopped sending new requests to the endpoint.
func drain(ctx context.Context, service, address string) error {
	c, err := client.New(client.Options{Machine: true})
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Drain(ctx, service, address, client.Terms{For: "10m", Reason: "deploy", Wait: 30 * time.Second})
	return err
}
