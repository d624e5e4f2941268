// Command agents measures the load that the agents of many machines put on EDS servers: memory, idle CPU time, and
// what a change costs and how long it takes. It starts the servers itself, from the binary that it is given. All agents
// and clients connect to the first server. One process serves all the endpoints, each on its own loopback address.
//
// Each stage of a server handles only what has changed, but a profile still shows this work growing with the fleet:
//   - Every change copies up to three lists with a pointer for each endpoint, and the list of services. Several stages
//     compare those lists with their previous versions. The lists are most of what a change allocates, so they cause much
//     of its CPU time through garbage collections, each of which scans the whole heap.
//   - Every change briefly visits each service, each rejected member and each lost member. The checkpoint visits each
//     member of the gossip pool, at most once a second.
//   - A change of a service's endpoints copies the record of its addresses, which includes up to 10,000 past ones.
//   - While a change is on its way between two servers, they pass over all registrations about once a second. During a
//     mass registration, they also exchange the stamps of all.
//   - Comparing digests after a change hashes all endpoints, although only the changed services are encoded again.
//   - There is one pass over all members when the service keys change, an EDS server comes or goes, a service starts or
//     stops mixing protocols, a registrar is lost, or a member changes at the address of a lost registrar.
//   - There is one pass over the gossip pool when a member proves its address.
//   - A server that has just started counts all endpoints for each Snapshot, to compare them with what clients know.
//   - A preview, a status report or a scrape of the metrics makes one or more passes over the fleet.
//   - While a machine with an agent is unreachable, there is one pass over all endpoints every 2 s.
package main

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	seed         = "127.0.0.1:7946"
	apiPort      = 8080
	debugPort    = 6060
	firstAppPort = 9000 // Port of a machine's first 250 endpoints. Each further 250 use the next port.

	maxPendingEndpoints = 5000 // Limit on endpoints that agents have sent but that are not served yet.
)

// serverAddr returns the address of a port of EDS server i.
func serverAddr(i, port int) string { return fmt.Sprintf("127.0.0.%d:%d", i+1, port) }

// options holds the command-line flags. The number of endpoints is per machine.
type options struct {
	serverBinary, profileDir                                 string
	servers, machines, endpoints, services, clients, crashes int
	window, probeInterval                                    time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.serverBinary, "server", "bin/rollcall", "binary with the EDS server")
	flag.IntVar(&o.servers, "servers", 2, "EDS servers")
	flag.IntVar(&o.machines, "machines", 100, "agents")
	flag.IntVar(&o.endpoints, "endpoints", 100, "number of endpoints per agent")
	flag.IntVar(&o.services, "services", 1000, "number of services to spread the endpoints over")
	flag.IntVar(&o.clients, "clients", 100, "number of xDS clients, each subscribed to all services")
	flag.IntVar(&o.crashes, "crashes", 5, "number of machines that crash, one after another")
	flag.DurationVar(&o.window, "rest", 30*time.Second, "how long to measure the servers at rest, and then with changes")
	flag.DurationVar(&o.probeInterval, "probe-interval", 0,
		"time between two probes of an endpoint (default: what an agent would ask for)")
	flag.StringVar(&o.profileDir, "profile", "", "directory for the servers' profiles of each phase")
	ports := flag.Int("accept", 0, "only accept health checks, on this many ports (used internally)")
	flag.Parse()
	if *ports > 0 {
		fmt.Fprintln(os.Stderr, "programs:", acceptHealthChecks(*ports))
		os.Exit(1)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := o.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "agents:", err)
		os.Exit(1)
	}
}

func (o options) run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "rollcall-agents-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	servers, err := o.startProcesses(ctx, &running, dir)
	if err != nil {
		return err
	}
	var machines []*machine
	err = o.profile(ctx, "register", func() (err error) {
		if machines, err = o.connectMachines(ctx, &running); err != nil {
			return err
		}
		return o.awaitReplication(ctx)
	})
	if err != nil {
		return err
	}
	if err := printRegistrationCost(ctx, servers); err != nil {
		return err
	}
	var received atomic.Int64
	for i := range o.clients {
		running.Go(func() {
			if err := runClient(ctx, serverAddr(0, 18000), i, o.services, &received); err != nil && ctx.Err() == nil {
				fmt.Fprintf(os.Stderr, "client %d: %v\n", i, err)
			}
		})
	}
	if err := awaitRest(ctx, o.clients, &received); err != nil {
		return err
	}
	if err := o.measureCost(ctx, servers, machines); err != nil {
		return err
	}
	return o.profile(ctx, "detect", func() error { return o.measureChanges(ctx, machines) })
}

// startProcesses starts the process that serves the endpoints, and the EDS servers. It returns the servers' process
// IDs. The endpoints have a separate process so that the simulated agents cannot delay them.
func (o options) startProcesses(ctx context.Context, running *sync.WaitGroup, dir string) (pids []int, err error) {
	commands := []*exec.Cmd{exec.CommandContext(ctx, os.Args[0], "-accept", strconv.Itoa(1+o.endpoints/250))} // #nosec G702 -- this program itself
	for i := range o.servers {
		commands = append(commands, exec.CommandContext(ctx, o.serverBinary, "eds", "--data-dir",
			filepath.Join(dir, strconv.Itoa(i)), "--profile", string(gossipProfile),
			"--allow-address", "127.0.0.0/8", "--max-agent-endpoints", strconv.Itoa(o.endpoints),
			"--max-members-per-address", "100000", "--max-members", "100000",
			"--http-rate", "0", "--log-level", "error", "--http", serverAddr(i, apiPort), "--xds",
			serverAddr(i, 18000), "--gossip", serverAddr(i, 7946), "--join", seed, "--debug", serverAddr(i, debugPort)))
	}
	for _, c := range commands {
		c.Stderr = os.Stderr
		if err := c.Start(); err != nil {
			return nil, err
		}
		running.Go(func() { _ = c.Wait() }) // The process is killed when ctx is done.
		pids = append(pids, c.Process.Pid)
		time.Sleep(time.Second)
	}
	return pids[1:], nil // The first process serves the endpoints.
}

// connectMachines starts the simulated machines and waits until all their endpoints are served.
func (o options) connectMachines(ctx context.Context, running *sync.WaitGroup) (machines []*machine, err error) {
	began := time.Now()
	var served atomic.Int64
	for i := range o.machines {
		m, err := joinMachine(ctx, i, o)
		if err != nil {
			return nil, fmt.Errorf("machine %d: %w", i, err)
		}
		machines = append(machines, m)
	}
	fmt.Printf("%d machines have joined after %s\n", o.machines, time.Since(began).Round(100*time.Millisecond))
	began = time.Now()
	awaitServed := func(endpoints int) error {
		for served.Load() < int64(endpoints) {
			if err := backoff.Sleep(ctx, 20*time.Millisecond); err != nil {
				return err
			}
		}
		if endpoints > 0 && (endpoints%10_000 == 0 || endpoints == o.machines*o.endpoints) {
			fmt.Printf("%d endpoints are served after %s\n", endpoints, time.Since(began).Round(time.Second))
		}
		return nil
	}
	for i, m := range machines {
		if err := awaitServed(i*o.endpoints - maxPendingEndpoints); err != nil {
			return nil, err
		}
		running.Go(func() {
			if err := m.streamToServer(ctx, &served); ctx.Err() == nil && !m.crashed.Load() {
				fmt.Fprintf(os.Stderr, "agent %d: %v\n", i, err)
			}
		})
	}
	return machines, awaitServed(o.machines * o.endpoints)
}

func serviceName(service int) string { return fmt.Sprint("service-", service) }

// acceptHealthChecks accepts and closes the connections of TCP health checks on the given number of ports. It returns
// only on an error.
func acceptHealthChecks(ports int) error {
	failed := make(chan error)
	for offset := range ports {
		lis, err := (&net.ListenConfig{Control: sharePort}).Listen(context.Background(),
			"tcp4", fmt.Sprintf("0.0.0.0:%d", firstAppPort+offset))
		if err != nil {
			return err
		}
		go func() {
			for {
				conn, err := lis.Accept()
				if err != nil {
					failed <- err
					return
				}
				_ = conn.Close()
			}
		}()
	}
	return <-failed
}
