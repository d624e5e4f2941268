package scenarios

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// Fleet is an EDS server, an Envoy and upstreams on loopback, with methods that inject faults and measure their effect
// on Envoy. Envoy calls an endpoint a host. On loopback, the hosts differ only in their ports.
type Fleet struct {
	*testfleet.Fleet
	Upstreams           []*localfleet.Upstream
	Join                string // Seeds for the upstreams. Defaults to the fleet's own EDS server.
	WrapWithRollcallRun bool   // If true, the upstreams are applications under `rollcall run`.
	// If set, the upstreams are applications that register themselves over HTTP. They either keep one request open
	// (Held) or repeat the request periodically (Renewed).
	SelfRegistration string
}

// NewFleet starts an EDS server, an Envoy that uses the xDS transport api, and n upstreams. It waits until Envoy has
// all the upstreams. The args are passed to `rollcall envoy run`.
func NewFleet(ctx context.Context, f *testfleet.Fleet, api string, n int, args ...string) (*Fleet, error) {
	if _, err := f.EDS(ctx); err != nil {
		return nil, err
	}
	if _, err := f.Envoy(ctx, api, append(args, "--refresh-delay", "100ms")...); err != nil {
		return nil, err
	}
	fleet := &Fleet{Fleet: f}
	return fleet, fleet.Fill(ctx, n)
}

// Fill starts upstreams on new ports until there are n, and waits until Envoy has n healthy hosts.
func (f *Fleet) Fill(ctx context.Context, n int) error {
	for len(f.Upstreams) < n {
		port, err := freeport.Get()
		if err != nil {
			return err
		}
		u, err := f.start(ctx, port)
		if err != nil {
			return err
		}
		f.Upstreams = append(f.Upstreams, u)
	}
	return f.awaitHostCount(ctx, n)
}

func (f *Fleet) start(ctx context.Context, port int) (*localfleet.Upstream, error) {
	switch {
	case f.WrapWithRollcallRun:
		return f.startUnderRun(ctx, port)
	case f.SelfRegistration != "":
		return f.startSelfRegistering(ctx, port)
	case f.Join == "":
		return f.Upstream(ctx, port)
	default:
		return f.Upstream(ctx, port, "--join", f.Join)
	}
}

// awaitHostCount waits until Envoy has exactly n healthy hosts.
func (f *Fleet) awaitHostCount(ctx context.Context, n int) error {
	return localfleet.Eventually(ctx, func(ctx context.Context) error { return checkHostCount(ctx, f.Admin, n) })
}

// checkHostCount returns an error unless an Envoy has exactly n healthy hosts.
func checkHostCount(ctx context.Context, admin *testfleet.Admin, n int) error {
	hosts, err := admin.HealthyAddrs(ctx, localfleet.Backend)
	if err == nil && len(hosts) != n {
		err = fmt.Errorf("envoy has %d hosts, not %d", len(hosts), n)
	}
	return err
}

// Kill kills the first n upstreams at once, under load. It returns the time from the kill to the last request that
// failed.
func (f *Fleet) Kill(ctx context.Context, n int) (time.Duration, error) {
	// Send 1,000 requests per second over keep-alive connections.
	client := testfleet.NewClient(f.Addresses.Listener, true)
	defer client.Close()
	load := localfleet.StartLoad(ctx, client, 1000)
	defer load.Stop()
	// Wait for the first successful response, which contains the ID of an upstream.
	if _, err := load.First(ctx, func(a localfleet.Answer) bool { return a.ID() != "" }); err != nil {
		return 0, err
	}
	dead, rest := f.Upstreams[:n], f.Upstreams[n:]
	since := time.Now()
	for _, u := range dead {
		if err := u.Signal(syscall.SIGKILL); err != nil {
			return 0, err
		}
	}
	f.Upstreams = rest
	if err := f.awaitHostCount(ctx, len(rest)); err != nil {
		return 0, err
	}
	// Keep sending for another 50 ms, to catch failures that occur after Envoy reports the removal.
	until := time.Now().Add(50 * time.Millisecond)
	if _, err := load.First(ctx, func(a localfleet.Answer) bool { return a.Sent.After(until) }); err != nil {
		return 0, err
	}
	var last time.Duration
	for _, a := range load.Stop().Failed() {
		last = max(last, a.Sent.Sub(since))
	}
	return last, nil
}

// StartFaulty starts an upstream that hangs or fails its health check when it gets a signal (see RunIfHelperProcess),
// and waits until Envoy has it. The upstream is not added to f.Upstreams.
func (f *Fleet) StartFaulty(ctx context.Context) (*localfleet.Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	port, err := freeport.Get()
	if err != nil {
		return nil, err
	}
	p, err := localfleet.Start(localfleet.Command{
		Name:    "odd",
		Path:    self,
		Env:     []string{faultyEnvironment(localfleet.LoopbackAddr(port), f.Addresses.Gossip, f.Pool)},
		LogFile: filepath.Join(f.Dir, "odd-"+strconv.Itoa(port)+".log"),
	})
	if err != nil {
		return nil, err
	}
	if err := f.awaitHostCount(ctx, len(f.Upstreams)+1); err != nil {
		p.Kill()
		return nil, err
	}
	return p, nil
}

// BreakAndHeal sends breakSignal to p and measures how long Envoy takes to stop using it. It then sends healSignal and
// measures how long Envoy takes to use it again. The upstream p must not be in f.Upstreams.
func (f *Fleet) BreakAndHeal(
	ctx context.Context,
	p *localfleet.Process,
	breakSignal, healSignal syscall.Signal,
) (removalTime, recoveryTime time.Duration, err error) {
	since := time.Now()
	if err := p.Signal(breakSignal); err != nil {
		return 0, 0, err
	}
	if err := f.awaitHostCount(ctx, len(f.Upstreams)); err != nil {
		return time.Since(since), 0, err
	}
	removalTime, since = time.Since(since), time.Now()
	if err := p.Signal(healSignal); err != nil {
		return removalTime, 0, err
	}
	err = f.awaitHostCount(ctx, len(f.Upstreams)+1)
	return removalTime, time.Since(since), err
}

// Flap alternately starts and kills an upstream on one port, once a second for d. It returns how many times Envoy added
// or removed the upstream.
func (f *Fleet) Flap(ctx context.Context, d time.Duration) (changes int, err error) {
	port, err := freeport.Get()
	if err != nil {
		return 0, err
	}
	before, err := f.Admin.MembershipChanges(ctx, localfleet.Backend)
	if err != nil {
		return 0, err
	}
	end := time.Now().Add(d)
	for starts := 0; time.Now().Before(end); starts++ {
		p, err := f.StartUpstream(port)
		if err != nil {
			return 0, err
		}
		if starts == 0 { // Flap damping may keep the later processes out of service.
			if err := f.awaitHostCount(ctx, len(f.Upstreams)+1); err != nil {
				return 0, err
			}
		}
		time.Sleep(time.Second)
		p.Kill()
		time.Sleep(time.Second)
	}
	after, err := f.Admin.MembershipChanges(ctx, localfleet.Backend)
	return after - before, err
}

// awaitRemoval waits until the EDS server and Envoy have removed old, which f.Upstreams[0] has replaced.
func (f *Fleet) awaitRemoval(ctx context.Context, old *localfleet.Upstream) error {
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		service, err := f.API.Service(ctx, f.Service)
		if err != nil {
			return err
		}
		for _, h := range service.Hosts {
			if h.ID == old.ID && h.State == "healthy" {
				return fmt.Errorf("the EDS server serves %s", old.ID)
			}
		}
		ports, err := f.Admin.HostPorts(ctx, localfleet.Backend)
		if err == nil && len(ports) != len(f.Upstreams) {
			err = fmt.Errorf("envoy has the ports %v", ports)
		}
		return err
	})
}

// StartBusyLoops starts n processes that consume CPU time until stop is called.
func (f *Fleet) StartBusyLoops(n int) (stop func(), err error) {
	var loops []*localfleet.Process
	stop = func() {
		for _, p := range loops {
			p.Kill()
		}
	}
	for range n {
		p, err := localfleet.Start(localfleet.Command{
			Name:    "busy loop",
			Path:    "/bin/sh",
			Args:    []string{"-c", "while :; do :; done"},
			LogFile: filepath.Join(f.Dir, "busy.log"),
		})
		if err != nil {
			stop()
			return nil, err
		}
		loops = append(loops, p)
	}
	return stop, nil
}

// WatchLosses watches Envoy for d and returns how many endpoints it lost.
func (f *Fleet) WatchLosses(ctx context.Context, d time.Duration) (int, error) {
	return watchLosses(ctx, f.Admin, len(f.Upstreams), d)
}

// Restart kills an upstream and, after the given downtime, starts a replacement on the same port or a new one. It
// returns how long it took until Envoy sent requests to the new process. It then watches Envoy for watchDuration, and
// returns an error if an endpoint is removed.
func (f *Fleet) Restart(
	ctx context.Context,
	samePort bool,
	downtime, watchDuration time.Duration,
) (time.Duration, error) {
	old := f.Upstreams[0]
	port := old.Port
	if !samePort {
		var err error
		if port, err = freeport.Get(); err != nil {
			return 0, err
		}
	}
	old.Kill()
	time.Sleep(downtime)
	since := time.Now()
	u, err := f.Upstream(ctx, port)
	if err != nil {
		return 0, err
	}
	f.Upstreams[0] = u
	var ids []string
	for _, u := range f.Upstreams {
		ids = append(ids, u.ID)
	}
	err = localfleet.Eventually(ctx, func(ctx context.Context) error { return f.Client.ExpectIDs(ctx, ids...) })
	took := time.Since(since)
	if err != nil {
		return took, err
	}
	if err := f.awaitRemoval(ctx, old); err != nil {
		return took, err
	}
	lost, err := f.WatchLosses(ctx, watchDuration)
	if err == nil && lost > 0 {
		err = errors.New("the new process was taken out")
	}
	return took, err
}
