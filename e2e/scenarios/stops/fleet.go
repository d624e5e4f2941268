package stops

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// WorkerNiceness is the niceness of Envoy's worker threads in a run with busy loops.
const WorkerNiceness = 7

// settleTime is how long a new fleet idles. A drain does not rely on the load reports of an Envoy that has just connected,
// and with two servers that can last several seconds. No event marks the end.
const settleTime = 12 * time.Second

// fleet has some EDS servers, an Envoy that knows them all, and one upstream that stays.
type fleet struct {
	*testfleet.Fleet
	appPath string
	apis    []*localfleet.API
	seeds   string // The gossip addresses of all servers, as the value of --join.
	envoy   *localfleet.Process
	caller  *testfleet.Client
	load    *localfleet.Load
}

func startFleet(ctx context.Context, o Options) (*fleet, error) {
	addrs, err := freeport.Addresses()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(o.Dir, "fleet-")
	if err != nil {
		return nil, err
	}
	f := &fleet{
		Fleet: testfleet.NewFleet(localfleet.Options{
			Binary: o.Rollcall, Envoy: o.Envoy, Dir: dir, Addresses: addrs, Pool: testfleet.UniquePoolName(),
		}),
		appPath: o.App,
		// Go's client would hide a loss by repeating a GET whose connection was closed, but it never repeats a POST.
		caller: testfleet.NewClient(addrs.Listener, true).WithPost().WithPath("/work"),
	}
	if err := f.startProcesses(ctx, o.Servers); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

func (f *fleet) startProcesses(ctx context.Context, servers int) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if _, err := f.EDS(ctx); err != nil {
		return err
	}
	f.addAPI(f.Addresses)
	f.seeds = f.Addresses.Gossip
	envoyFlags := []string{"--no-retries"}
	for range servers - 1 {
		at, err := f.addServer(ctx)
		if err != nil {
			return err
		}
		f.seeds += "," + at.Gossip
		envoyFlags = append(envoyFlags, "--eds", at.XDS)
	}
	port, err := freeport.Get()
	if err != nil {
		return err
	}
	if _, err := f.Upstream(ctx, port, "--join", f.seeds); err != nil {
		return err
	}
	if f.envoy, err = f.Envoy(ctx, "grpc", envoyFlags...); err != nil {
		return err
	}
	if err := f.envoy.Await(ctx, func(ctx context.Context) error { return f.caller.Get(ctx).Failure() }); err != nil {
		return err
	}
	return backoff.Sleep(ctx, settleTime)
}

func (f *fleet) addServer(ctx context.Context) (localfleet.Addresses, error) {
	at, err := freeport.Addresses()
	if err != nil {
		return at, err
	}
	p, err := f.StartEDSAt(at, "--join", f.seeds)
	if err != nil {
		return at, err
	}
	return at, p.Await(ctx, f.addAPI(at).Ready)
}

func (f *fleet) addAPI(at localfleet.Addresses) *localfleet.API {
	api := localfleet.NewAPI(at.HTTP)
	api.HTTP.Timeout = stepTimeout // A deregistration can take as long as the client's default timeout.
	f.apis = append(f.apis, api)
	return api
}

// slowWorkers starts the busy loops, and lowers the priority of Envoy's workers. Without loops, it does nothing.
func (f *fleet) slowWorkers(busyLoops int) (endLoops func(), err error) {
	if busyLoops == 0 {
		return func() {}, nil
	}
	workers, err := f.workerThreads()
	if err != nil {
		return nil, err
	}
	for _, thread := range workers {
		if err := syscall.Setpriority(syscall.PRIO_PROCESS, thread, WorkerNiceness); err != nil {
			return nil, fmt.Errorf("set the niceness of thread %d: %w", thread, err)
		}
	}
	return (&scenarios.Fleet{Fleet: f.Fleet}).StartBusyLoops(busyLoops)
}

// workerThreads returns the thread IDs of Envoy's workers.
func (f *fleet) workerThreads() ([]int, error) {
	children, err := scenarios.ChildPIDs(f.envoy)
	if err != nil {
		return nil, err
	}
	var workers []int
	for _, pid := range children {
		tasks := fmt.Sprintf("/proc/%d/task", pid)
		threads, err := os.ReadDir(tasks)
		if err != nil {
			return nil, err
		}
		for _, thread := range threads {
			name, _ := os.ReadFile(filepath.Join(tasks, thread.Name(), "comm")) // The thread may have exited.
			if id, err := strconv.Atoi(thread.Name()); err == nil && strings.HasPrefix(string(name), "wrk:") {
				workers = append(workers, id)
			}
		}
	}
	if len(workers) == 0 {
		return nil, errors.New("no child of rollcall envoy run has a thread named wrk:…")
	}
	return workers, nil
}

// finalEnvoyLog stops Envoy, so that it flushes its records of failed requests, and returns its log.
func (f *fleet) finalEnvoyLog(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	f.caller.Close()
	err := f.envoy.Stop(ctx)
	return f.envoy.Log(), err
}

func (f *fleet) close() {
	f.caller.Close()
	f.Kill()
	_ = os.RemoveAll(f.Dir) // The caller of Run removes the directory above it.
}
