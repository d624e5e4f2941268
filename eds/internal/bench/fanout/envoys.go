package main

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
)

// measureEnvoys measures how long real Envoys take to acknowledge a change, which means that they have applied it.
//
// It loads 1 service with 100 endpoints into a server process and connects the Envoys to it. Each round then sends two
// commands. doChange makes a change, identified by a number (its mark), and replies with the time of the change.
// doAcked blocks until every Envoy has acknowledged it, and replies with the time of the last acknowledgement.
func measureEnvoys(ctx context.Context, b *bench, w io.Writer) error {
	path, err := envoy.Find("")
	if err != nil {
		return err
	}
	server, err := b.startServer("rollcall")
	if err != nil {
		return err
	}
	defer server.stop()
	if _, err := server.send(command{Do: doLoad, Load: dataSize{1, 100}}); err != nil {
		return err
	}
	n := 20
	if b.short {
		n = 4
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	apis := []envoy.API{envoy.GRPC, envoy.Delta, envoy.ADS, envoy.DeltaADS}
	anyPort := netip.MustParseAddrPort("127.0.0.1:0")
	for i := range n {
		bootstrap, err := envoy.Bootstrap(envoy.Options{
			API:      apis[i%len(apis)],
			EDS:      []string{server.hello.GRPC},
			Services: []string{serviceName(0)},
			NodeID:   fmt.Sprint("envoy-", i),
			Listener: anyPort,
			Admin:    anyPort,
		})
		if err != nil {
			return err
		}
		wg.Go(func() { _ = envoy.Run(ctx, envoy.RunOptions{Path: path, Bootstrap: bootstrap, LogLevel: "error"}) })
	}
	if err := awaitAcks(server, n); err != nil {
		return err
	}
	var latencies []time.Duration
	for mark := 1; mark <= scaled(b, 100); mark++ {
		change, err := server.send(command{Do: doChange, Mark: mark})
		if err != nil {
			return err
		}
		acked, err := server.send(command{Do: doAcked, Clients: n})
		if err != nil {
			return err
		}
		latencies = append(latencies, acked.Acked.Sub(change.At))
		time.Sleep(settleDelay)
	}
	fmt.Fprintf(w, "\n%d Envoys over gRPC, delta, ADS and delta ADS, 1 service of 100 endpoints\n  change to last "+
		"acknowledgement %s\n", n, formatPercentiles(latencies))
	return nil
}

// awaitAcks waits until n clients have acknowledged the current resources.
func awaitAcks(server *serverProcess, n int) error {
	_, err := server.send(command{Do: doAcked, Clients: n})
	return err
}
