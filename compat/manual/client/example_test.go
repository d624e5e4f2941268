package client_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// A deployment tool drains one endpoint for ten minutes, and waits until every Envoy has acknowledged that. It uses the
// fleet that this machine has joined, or else the EDS server on 127.0.0.1.
func Example() {
	c, err := client.New(client.Options{Machine: true})
	if err != nil {
		log.Print(err)
		return
	}
	defer c.Close()

	terms := client.Terms{For: "10m", Reason: "deploy", Wait: 30 * time.Second}
	answer, err := c.Drain(context.Background(), "myservice", "10.0.0.7:9001", terms)
	if err != nil {
		log.Print(err)
		return
	}
	fmt.Println("clients that have acknowledged the drain:", answer.Waited.By)
}
