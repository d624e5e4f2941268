package scenarios

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// Restart describes a scenario in which all EDS servers of a fleet stop at once and are restarted, while the upstreams
// keep running.
type Restart struct {
	// Envoy's xDS transport, such as "grpc" or "rest".
	API       string
	Upstreams int
	// The signal that stops the servers.
	Signal   syscall.Signal
	LoseData bool // The servers' data directories are deleted before the restart.
	Pair     bool // There are two servers, which join each other.
	Early    bool // The servers stop as soon as Envoy has the upstreams, which all join at once.
}

// String describes what happens to the servers.
func (r Restart) String() string {
	servers, stopMethod, data, when := "EDS server", "kill -9", "data kept", ""
	if r.Pair {
		servers = "two EDS servers that join each other"
	}
	if r.Signal == syscall.SIGTERM {
		stopMethod = "SIGTERM"
	}
	if r.LoseData {
		data = "data lost"
	}
	if r.Early {
		when = " just after its upstreams joined"
	}
	return fmt.Sprintf("%s: %s%s, %s, %s, %d upstreams", servers, stopMethod, when, data, r.API, r.Upstreams)
}

// RestartResult is the effect of a Restart on Envoy and its callers.
type RestartResult struct {
	Requests     int
	Failed       []error
	MinEndpoints int           // Smallest number of healthy endpoints that Envoy had.
	Took         time.Duration // Time until the servers served all endpoints again.
}

const (
	restartRate         = 400                    // Requests per second.
	restartPollInterval = 10 * time.Millisecond  // Interval between reads of Envoy's endpoint count.
	restartWarmup       = 300 * time.Millisecond // Duration of the load before the restart.
	restartSettleTime   = 3 * time.Second        // Duration of the load afterwards, to catch late pushes.
)

// restartRun holds the state of one run of a Restart scenario.
type restartRun struct {
	*Fleet
	Restart
	serverAddrs []localfleet.Addresses
	servers     []*localfleet.Process
}

// Run starts a fleet in f, restarts its servers, and returns the effect.
func (r Restart) Run(ctx context.Context, f *testfleet.Fleet) (RestartResult, error) {
	fleet := &restartRun{Fleet: &Fleet{Fleet: f}, Restart: r, serverAddrs: []localfleet.Addresses{f.Addresses}}
	if r.Pair {
		second, err := freeport.Addresses()
		if err != nil {
			return RestartResult{}, err
		}
		fleet.serverAddrs = append(fleet.serverAddrs, second)
		fleet.Join = f.Addresses.Gossip + "," + second.Gossip
	}
	if err := fleet.start(ctx); err != nil {
		return RestartResult{}, err
	}
	return fleet.restart(ctx)
}

func (f *restartRun) start(ctx context.Context) error {
	if err := f.startServers(); err != nil {
		return err
	}
	if err := f.awaitEachServer(ctx, func(ctx context.Context, api *localfleet.API) error {
		return api.Ready(ctx)
	}); err != nil {
		return err
	}
	args := []string{"--no-retries", "--refresh-delay", "100ms"}
	for _, a := range f.serverAddrs[1:] {
		eds := a.XDS
		if f.API == "rest" {
			eds = a.HTTP
		}
		args = append(args, "--eds", eds)
	}
	if _, err := f.Envoy(ctx, f.Restart.API, args...); err != nil {
		return err
	}
	for range f.Restart.Upstreams {
		port, err := freeport.Get()
		if err != nil {
			return err
		}
		if _, err := f.startUpstream(port); err != nil {
			return err
		}
	}
	if err := f.awaitHostCount(ctx, f.Restart.Upstreams); err != nil || f.Early {
		return err
	}
	return f.awaitEachServer(ctx, f.checkServesAll)
}

func (f *restartRun) startUpstream(port int) (*localfleet.Process, error) {
	if f.Join == "" {
		return f.StartUpstream(port)
	}
	return f.StartUpstream(port, "--join", f.Join)
}

func (f *restartRun) startServers() error {
	f.servers = nil
	for i, a := range f.serverAddrs {
		var args []string
		if f.Pair {
			args = []string{"--join", f.serverAddrs[1-i].Gossip}
		}
		p, err := f.StartEDSAt(a, args...)
		if err != nil {
			return err
		}
		f.servers = append(f.servers, p)
	}
	return nil
}

// awaitEachServer waits until check succeeds for every server.
func (f *restartRun) awaitEachServer(ctx context.Context, check func(context.Context, *localfleet.API) error) error {
	for i, a := range f.serverAddrs {
		api := localfleet.NewAPI(a.HTTP)
		if err := f.servers[i].Await(ctx, func(ctx context.Context) error { return check(ctx, api) }); err != nil {
			return err
		}
	}
	return nil
}

// checkServesAll returns an error unless a server serves every upstream.
func (f *restartRun) checkServesAll(ctx context.Context, api *localfleet.API) error {
	service, err := api.Service(ctx, f.Service)
	served := 0
	for _, h := range service.Hosts {
		if h.Served {
			served++
		}
	}
	if err == nil && served != f.Restart.Upstreams {
		err = fmt.Errorf("%d of %d upstreams are served", served, f.Restart.Upstreams)
	}
	return err
}

func (f *restartRun) restart(ctx context.Context) (r RestartResult, err error) {
	loads := StartLoads(ctx, restartRate, f.Addresses.Listener)
	if !f.Early {
		time.Sleep(restartWarmup)
	}
	watchCtx, stop := context.WithCancel(ctx)
	defer stop()
	fewest := make(chan int, 1)
	go func() { fewest <- f.watchMinEndpoints(watchCtx) }()
	began := time.Now()
	err = f.restartServers(ctx)
	if err == nil {
		err = f.awaitEachServer(ctx, f.checkServesAll)
	}
	r.Took = time.Since(began)
	time.Sleep(restartSettleTime)
	if err == nil {
		err = localfleet.Eventually(ctx, loads.CheckEnough)
	}
	stop()
	r.MinEndpoints = <-fewest
	r.Requests, r.Failed = loads.Stop()
	return r, err
}

// restartServers stops the servers and starts them again.
func (f *restartRun) restartServers(ctx context.Context) error {
	for _, p := range f.servers {
		if err := p.Signal(f.Signal); err != nil {
			return err
		}
	}
	for _, p := range f.servers {
		select {
		case <-p.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if f.LoseData {
		folders, err := filepath.Glob(filepath.Join(f.Dir, "eds-*"))
		if err != nil {
			return err
		}
		for _, d := range folders {
			if err := os.RemoveAll(d); err != nil {
				return err
			}
		}
	}
	return f.startServers()
}

// watchMinEndpoints polls Envoy until ctx is done, and returns the smallest number of healthy endpoints it saw.
func (f *restartRun) watchMinEndpoints(ctx context.Context) int {
	least := f.Restart.Upstreams
	for ctx.Err() == nil {
		if n, err := f.Admin.HealthyCount(ctx, localfleet.Backend); err == nil {
			least = min(least, n)
		}
		time.Sleep(restartPollInterval)
	}
	return least
}

// RestartCases returns the scenarios to test: each way of stopping, with and without data loss, over each kind of xDS
// transport.
func RestartCases(upstreams int) (all []Restart) {
	for _, api := range []string{"grpc", "delta-ads", "rest"} {
		for _, r := range []Restart{
			{Signal: syscall.SIGKILL, Early: true},
			{Signal: syscall.SIGKILL, LoseData: true},
			{Signal: syscall.SIGTERM},
			{Signal: syscall.SIGTERM, LoseData: true},
			{Signal: syscall.SIGKILL, LoseData: true, Pair: true},
		} {
			r.API, r.Upstreams = api, upstreams
			all = append(all, r)
		}
	}
	return all
}
