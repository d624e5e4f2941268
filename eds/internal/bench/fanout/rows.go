package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
)

// bench holds the settings for one run of the benchmark.
type bench struct {
	self    string // Path of this executable.
	short   bool
	profile string // Directory for the servers' CPU profiles. Empty for none.
}

// row is one scenario of the benchmark.
type row struct {
	name string
	run  func(ctx context.Context, b *bench, w io.Writer) error
}

const (
	rounds      = 2 // In each round, every kind of server is measured in a new process.
	settleDelay = 50 * time.Millisecond
	// After this delay, the server no longer holds back a change for a client that was busy with the previous one.
	idleDelay = 1100 * time.Millisecond
)

// fanOut describes a scenario in which one service changes, and the time until all clients have the change is measured.
type fanOut struct {
	dataSize
	clients            int
	delta              bool
	types              []string // Resource types to subscribe to over delta ADS. If nil, clients use plain EDS.
	zoned              bool     // Clients report their zone.
	smallWindowClients int      // Number of clients that start with HTTP/2's small default windows, as gRPC clients do.
	trials             int      // Trials per round.
	withRawWrites      bool     // The time for plain TCP writes of the same size is printed too.
	targets            targets
}

// targets holds a row's performance targets on two cores. Zero means no target.
type targets struct {
	latency, cpu, blocked time.Duration
	peak                  int // Peak memory in MB.
}

var rows = []row{
	fanOut{
		dataSize: dataSize{1, 1_000},
		clients:  1_000,
		trials:   30,
		targets:  targets{latency: 150 * time.Millisecond, peak: 100},
	}.row(),
	fanOut{
		dataSize:      dataSize{1, 10_000},
		clients:       1_000,
		trials:        10,
		withRawWrites: true,
		targets:       targets{latency: 500 * time.Millisecond, peak: 100},
	}.row(),
	fanOut{
		dataSize:           dataSize{1, 10_000},
		clients:            1_000,
		smallWindowClients: 1_000,
		trials:             5,
		targets:            targets{peak: 100},
	}.row(),
	fanOut{
		dataSize: dataSize{1_000, 10},
		clients:  1_000,
		delta:    true,
		trials:   30,
		targets: targets{
			latency: 150 * time.Millisecond,
			cpu:     100 * time.Millisecond,
			blocked: 5 * time.Millisecond,
			peak:    160,
		},
	}.row(),
	{"1,000 delta ADS streams, one of 1,000 services added", measureAddedService},
	{"1,000 streams in 3 zones, 1 service of 1,000 endpoints", measureZones},
	{"burst of 200 changes, 200 streams", measureBurst},
	{"1 of 1,000 clients stops reading", measureStalledClient},
	{"1,000 pollers over REST, 1 s", measurePollers},
	{"load reports of 1,000 clients", measureLoadReports},
	{"20 Envoys", measureEnvoys},
	{"1 Envoy, services of 100 to 10,000 endpoints", measureOneEnvoy},
}

func (f fanOut) row() row {
	protocol := "streams"
	if f.delta {
		protocol = "delta streams"
	}
	if f.smallWindowClients > 0 {
		protocol += " with narrow windows"
	}
	return row{fmt.Sprintf("%d %s, %d services of %d endpoints", f.clients, protocol, f.Services, f.Endpoints), f.run}
}

// result holds the measurements for one kind of server.
type result struct {
	// One value per change: the time until the last client had it, the server's CPU time, and how long the call that
	// published it blocked.
	latencies, cpu, blocked []time.Duration
	// The server's peak resident memory and its live Go heap, in bytes.
	peak, live int
	size       int // Bytes that a client receives per change.
}

func (f fanOut) run(ctx context.Context, b *bench, w io.Writer) error {
	roundCount := rounds
	if b.short {
		f.clients, f.Endpoints, f.Services, roundCount = f.clients/20, max(f.Endpoints/20, 1), max(f.Services/20, 1), 1
		f.trials = 2
	}
	r := new(result)
	for range roundCount {
		if err := f.measure(ctx, b, "rollcall", f.trials, r); err != nil {
			return err
		}
	}
	f.print(w, r)
	if !f.withRawWrites {
		return nil
	}
	rawWrites, err := b.measureRawWrites(f.clients, r.size, f.trials)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "  just writing those %d KB to each stream: %s\n", r.size>>10, formatPercentiles(rawWrites))
	return nil
}

// measure runs the trials against a new server of the given kind, and adds the measurements to r.
func (f fanOut) measure(ctx context.Context, b *bench, kind string, trials int, r *result) error {
	return b.withServer(ctx, kind, f, func(c *serverProcess, clients *clientGroup) error {
		for mark := 1; mark <= trials; mark++ {
			if err := r.measure(c, clients, command{Do: doChange, Service: f.Services / 2, Mark: mark},
				resource.EndpointType); err != nil {
				return err
			}
		}
		return nil
	})
}

// withServer starts a server of the given kind, connects the clients, and calls do.
func (b *bench) withServer(
	ctx context.Context,
	kind string,
	f fanOut,
	do func(*serverProcess, *clientGroup) error,
) error {
	c, err := b.startServer(kind)
	if err != nil {
		return err
	}
	defer c.stop()
	if _, err := c.send(command{Do: doLoad, Load: f.dataSize}); err != nil {
		return err
	}
	clients, err := connect(ctx, c.hello.GRPC, f)
	if err != nil {
		return err
	}
	defer clients.close()
	b.waitUntilIdle()
	return do(c, clients)
}

// waitUntilIdle pauses until the server would no longer hold back a change for a busy client.
func (b *bench) waitUntilIdle() {
	if b.short {
		time.Sleep(settleDelay)
	} else {
		time.Sleep(idleDelay)
	}
}

// timeChange sends a command that makes one or more changes, and waits until every client has the last change in all
// the given resource types. Clients recognize a change by its mark, a number that is embedded in the changed resource.
// timeChange returns how long the change took to reach the last client, and how long the server's call to publish it
// blocked.
func timeChange(
	c *serverProcess,
	clients *clientGroup,
	cmd command,
	typeURLs ...string,
) (took, blocked time.Duration, err error) {
	clients.expect(cmd.Mark+max(cmd.Times, 1)-1, typeURLs...)
	response, err := c.send(cmd)
	if err != nil {
		return 0, 0, err
	}
	receivedAt, err := clients.wait()
	if err != nil {
		return 0, 0, err
	}
	took = receivedAt[len(receivedAt)-1].Sub(response.At)
	time.Sleep(min(3*took, idleDelay)) // Let the server and the clients become idle before the next change.
	return took, response.Blocked, nil
}
