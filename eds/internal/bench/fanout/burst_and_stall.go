package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
)

// scaled returns n, or a much smaller number if -short is set.
func scaled(b *bench, n int) int {
	if b.short {
		return max(n/20, 2)
	}
	return n
}

// Performance targets for the scenarios in this file, on two cores.
const (
	maxBurstLatency      = 100 * time.Millisecond // From the last change until the last stream has it.
	maxBurstMessages     = 3                      // Per stream.
	maxStalledSlowdown   = 1.5                    // Relative to the median latency before the client stalled.
	maxStalledHeapGrowth = 1.0                    // MB of live heap.
)

// measureBurst makes many changes in quick succession. It measures how long the last change takes to reach all clients,
// and how many messages each client receives.
func measureBurst(ctx context.Context, b *bench, w io.Writer) error {
	f := fanOut{dataSize: dataSize{1, 100}, clients: scaled(b, 200)}
	return b.withServer(ctx, "rollcall", f, func(c *serverProcess, clients *clientGroup) error {
		var latencies []time.Duration
		maxMessages := 0
		for i := range scaled(b, 20) {
			took, _, err := timeChange(c, clients,
				command{Do: doBurst, Mark: 1 + 200*i, Times: 200}, resource.EndpointType) // Each change uses one mark.
			if err != nil {
				return err
			}
			messages, _ := clients.maxReceived()
			latencies, maxMessages = append(latencies, took), max(maxMessages, messages)
			time.Sleep(settleDelay)
		}
		fmt.Fprintf(w, "\nburst of 200 changes in 20 ms, %d streams\n  last change to last stream %s, "+
			"at most %d messages per stream\n", f.clients, formatPercentiles(latencies), maxMessages)
		printVerdict(w, "99th percentile at most", maxBurstLatency, percentile(latencies, 99) <= maxBurstLatency)
		printVerdict(w, "messages per stream at most", maxBurstMessages, maxMessages <= maxBurstMessages)
		return nil
	})
}

// measureStalledClient measures how a client that stops reading affects the latency of the others and the server's
// memory.
func measureStalledClient(ctx context.Context, b *bench, w io.Writer) error {
	// The client that will stall uses small HTTP/2 flow-control windows. With Envoy's large windows, writes to it would
	// not block.
	f := fanOut{dataSize: dataSize{1, 1_000}, clients: scaled(b, 1_000), smallWindowClients: 1}
	return b.withServer(ctx, "rollcall", f, func(c *serverProcess, clients *clientGroup) error {
		mark := 0
		measureSeries := func() (latencies []time.Duration, live int, err error) {
			for range scaled(b, 40) {
				mark++
				took, _, err := timeChange(c, clients, command{Do: doChange, Mark: mark}, resource.EndpointType)
				if err != nil {
					return nil, 0, err
				}
				latencies = append(latencies, took)
			}
			time.Sleep(settleDelay)
			stats, err := c.send(command{Do: doStats})
			return latencies, stats.Live, err
		}
		before, liveBefore, err := measureSeries()
		if err != nil {
			return err
		}
		resume := clients.stall()
		defer resume()
		after, liveAfter, err := measureSeries()
		if err != nil {
			return err
		}
		grown := float64(liveAfter-liveBefore) / (1 << 20)
		fmt.Fprintf(w, "\n1 of %d clients stops reading, 1 service of 1,000 endpoints\n  the others before: "+
			"%s\n  the others after:  %s\n  live heap %+.2f MB\n",
			f.clients, formatPercentiles(before), formatPercentiles(after), grown)
		printVerdict(w, "latency relative to the earlier median, at most",
			maxStalledSlowdown, medianRatio(after, before) <= maxStalledSlowdown)
		printVerdict(w, "MB more at most", maxStalledHeapGrowth, grown <= maxStalledHeapGrowth)
		return nil
	})
}
