package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// longTimeout limits a trial of the rows that take minutes.
const longTimeout = 10 * time.Minute

// faultRows returns the benchmarks for crashes, hangs and network faults. Each is one row of the results table, and its
// name has the form "event → what is measured". "Out" is the time until Envoy stops using the upstream, "back" the time
// until it uses it again, and "right" the time until it uses the restarted process. "Endpoints lost" counts endpoints
// that Envoy removed although they should have stayed.
//
// A row with machines set runs each upstream in its own network namespace. The others run on loopback. Trials return a
// time.Duration, so counts are packed into one with encodeCount.
func faultRows() []row {
	return []row{
		{
			name:      "kill -9 of 1 of 10 → last request to it, grpc",
			want:      wantP99(25 * time.Millisecond),
			maxTrials: 100,
			setup:     killSetup("grpc", 1),
		},
		{
			name:      "kill -9 of 1 of 10 → last request to it, rest",
			want:      wantMax(250 * time.Millisecond),
			maxTrials: 30,
			setup:     killSetup("rest", 1),
		},
		{
			name:      "kill -9 of 8 of 10 → last request to them, guard inactive",
			want:      wantMax(50 * time.Millisecond),
			maxTrials: 10,
			setup:     killSetup("grpc", 8),
		},
		{
			name:      "retries on, 1,000 requests/s, ten kills → requests failed",
			want:      wantZero,
			unit:      count,
			maxTrials: 3,
			setup:     killWithRetries,
		},
		{
			name:      "SIGSTOP → out",
			want:      wantRemoval,
			maxTrials: 30,
			setup:     breakAndHealSetup(syscall.SIGSTOP, syscall.SIGCONT, false),
		},
		{
			name:      "SIGCONT → back",
			want:      wantMax(1500 * time.Millisecond),
			maxTrials: 10,
			setup:     breakAndHealSetup(syscall.SIGSTOP, syscall.SIGCONT, true),
		},
		{
			name:      "SIGSTOP of 1 of 10 for 1 s → endpoints lost",
			want:      wantZero,
			unit:      count,
			maxTrials: 10,
			setup:     pauseUpstreamSetup(time.Second),
		},
		{
			name:      "application hangs but still gossips → removed",
			want:      wantRemoval,
			maxTrials: 30,
			setup:     breakAndHealSetup(syscall.SIGUSR1, syscall.SIGHUP, false),
		},
		{
			name:      "application recovers from a hang → restored",
			want:      wantMax(1500 * time.Millisecond),
			maxTrials: 10,
			setup:     breakAndHealSetup(syscall.SIGUSR1, syscall.SIGHUP, true),
		},
		{
			name:      "/healthz turns 503 → out",
			want:      wantMax(2200 * time.Millisecond),
			maxTrials: 30,
			setup:     breakAndHealSetup(syscall.SIGUSR2, syscall.SIGHUP, false),
		},
		{
			name:              "a host's link goes down, 10 hosts → removed",
			want:              target{median: 900 * time.Millisecond, max: 1200 * time.Millisecond},
			maxTrials:         30,
			comparedByDefault: true,
			machines:          10,
			hostsTrial:        disconnectHost(false),
		},
		{
			// The prober redials a silent endpoint every 200 ms. A trial takes either about 1 ms or nearly that long, and both
			// are equally likely, so a ratio of medians says little here. Compare how often each result occurs.
			name:              "the host is reachable again → restored",
			want:              wantMax(300 * time.Millisecond),
			maxTrials:         10,
			comparedByDefault: true,
			machines:          10,
			hostsTrial:        disconnectHost(true),
		},
		{
			name:       "5 of 10 hosts' links go down → removed",
			maxTrials:  3,
			machines:   10,
			hostsTrial: disconnectHalf,
		},
		{
			name:       "6 of 10 silent for 20 s → endpoints lost",
			want:       wantZero,
			unit:       count,
			maxTrials:  3,
			machines:   10,
			hostsTrial: disconnectMajority,
		},
		{
			name:       "6 of 10 heard again → all normal",
			want:       wantMax(3 * time.Second),
			maxTrials:  3,
			machines:   10,
			hostsTrial: reconnectMajority,
		},
		{
			name:       "EDS server cut off for 60 s → endpoints lost",
			want:       wantZero,
			unit:       count,
			maxTrials:  1,
			machines:   10,
			hostsTrial: isolateServer(time.Minute),
		},
		{
			name:       "EDS server cut off for 2 s → all members are alive again",
			want:       wantMax(15 * time.Second),
			maxTrials:  5,
			machines:   10,
			hostsTrial: reconnectServer(2 * time.Second),
		},
		{
			name:       "EDS server cut off for 60 s → all members are alive again",
			want:       wantMax(15 * time.Second),
			maxTrials:  2,
			machines:   10,
			hostsTrial: reconnectServer(time.Minute),
		},
		{
			name:       "EDS server stopped for 5 s → endpoints lost",
			want:       wantZero,
			unit:       count,
			maxTrials:  3,
			machines:   10,
			hostsTrial: pauseServer,
		},
		{
			name:       "20 hosts, 20 % of packets lost, 5 min → endpoints lost",
			want:       wantZero,
			unit:       count,
			maxTrials:  1,
			machines:   20,
			hostsTrial: packetLoss(20),
		},
		{
			name:       "20 hosts, 30 % of packets lost, 5 min → endpoints lost",
			unit:       count,
			maxTrials:  1,
			machines:   20,
			hostsTrial: packetLoss(30),
		},
		{
			name:      "flapping each second for 60 s → times added or removed",
			want:      wantCount(12),
			unit:      count,
			maxTrials: 1,
			setup:     flapSetup,
		},
		{
			name:      "16 busy loops for 2 min → endpoints lost",
			want:      wantZero,
			unit:      count,
			maxTrials: 1,
			setup:     cpuStarvationSetup,
		},
		{
			name:      "restart, same port, at once → right",
			want:      wantMax(3 * time.Second),
			maxTrials: 5,
			setup:     restartUpstreamSetup(true, 0),
		},
		{
			name:      "restart, other port, at once → right",
			want:      wantMax(3 * time.Second),
			maxTrials: 5,
			setup:     restartUpstreamSetup(false, 0),
		},
		{
			name:      "restart, same port, after 5 s → right",
			want:      wantMax(3 * time.Second),
			maxTrials: 3,
			setup:     restartUpstreamSetup(true, 5*time.Second),
		},
		{
			name:      "restart, other port, after 5 s → right",
			want:      wantMax(3 * time.Second),
			maxTrials: 3,
			setup:     restartUpstreamSetup(false, 5*time.Second),
		},
	}
}

var wantRemoval = target{median: 2500 * time.Millisecond, max: 4 * time.Second}

// killSetup kills killCount of ten upstreams at once, and measures the time until the last failed request. Envoy uses
// the xDS transport api.
func killSetup(api string, killCount int) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		fleet, err := scenarios.NewFleet(ctx, f, api, 10, "--no-retries")
		return func(ctx context.Context) (time.Duration, error) {
			if err := fleet.Fill(ctx, 10); err != nil {
				return 0, err
			}
			time.Sleep(rand.N(time.Second)) // Randomize the time of the kill relative to Envoy's polls.
			took, err := fleet.Kill(ctx, killCount)
			if err == nil {
				err = checkNoGuard(ctx, f)
			}
			return took, err
		}, err
	}
}

// checkNoGuard returns an error if the EDS server's guard against mass removal is active for any service.
func checkNoGuard(ctx context.Context, f *testfleet.Fleet) error {
	var guards struct{ Guards map[string]any }
	err := f.API.Get(ctx, "/guards", &guards)
	if err == nil && len(guards.Guards) > 0 {
		err = fmt.Errorf("guards hold %v", guards.Guards)
	}
	return err
}

// killWithRetries kills ten upstreams, one after another, and counts the requests that fail despite Envoy's retries.
func killWithRetries(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	fleet, err := scenarios.NewFleet(ctx, f, "grpc", 10)
	return func(ctx context.Context) (time.Duration, error) {
		client := testfleet.NewClient(f.Addresses.Listener, true)
		defer client.Close()
		load := localfleet.StartLoad(ctx, client, 1000)
		defer load.Stop()
		for range 10 {
			time.Sleep(200 * time.Millisecond)
			fleet.Upstreams[0].Kill()
			fleet.Upstreams = fleet.Upstreams[1:]
			if err := fleet.Fill(ctx, 10); err != nil {
				return 0, err
			}
		}
		return encodeCount(len(load.Stop().Failed())), nil
	}, err
}

// breakAndHealSetup breaks one of ten upstreams with breakSignal and repairs it with healSignal. The upstream hangs on
// SIGUSR1, fails its health check on SIGUSR2, and recovers from both on SIGHUP. A trial returns the time until Envoy
// removes the upstream or, if measureRecovery is set, until Envoy adds it again.
func breakAndHealSetup(breakSignal, healSignal syscall.Signal, measureRecovery bool) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		fleet, err := scenarios.NewFleet(ctx, f, "grpc", 9, "--no-retries")
		return func(ctx context.Context) (time.Duration, error) {
			p, err := fleet.StartFaulty(ctx)
			if err != nil {
				return 0, err
			}
			removalTime, recoveryTime, err := fleet.BreakAndHeal(ctx, p, breakSignal, healSignal)
			p.Kill()
			if err == nil {
				err = fleet.Fill(ctx, 9) // This waits until Envoy has removed the killed upstream.
			}
			if measureRecovery {
				return recoveryTime, err
			}
			return removalTime, err
		}, err
	}
}

// pauseUpstreamSetup suspends one of ten upstreams for d, to simulate a process that is starved of CPU time.
func pauseUpstreamSetup(d time.Duration) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		fleet, err := scenarios.NewFleet(ctx, f, "delta-ads", 10)
		return func(ctx context.Context) (time.Duration, error) {
			u := fleet.Upstreams[0]
			fleet.Upstreams = append(fleet.Upstreams[1:], u)
			if err := u.Signal(syscall.SIGSTOP); err != nil {
				return 0, err
			}
			resume := time.AfterFunc(d, func() { _ = u.Signal(syscall.SIGCONT) })
			defer resume.Stop()
			lost, err := fleet.WatchLosses(ctx, d+time.Second)
			return encodeCount(lost), err
		}, err
	}
}

// flapSetup keeps starting and killing an upstream, and counts how often Envoy adds or removes it.
func flapSetup(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	fleet, err := scenarios.NewFleet(ctx, f, "grpc", 3)
	return func(ctx context.Context) (time.Duration, error) {
		n, err := fleet.Flap(ctx, time.Minute)
		return encodeCount(n), err
	}, err
}

func cpuStarvationSetup(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	fleet, err := scenarios.NewFleet(ctx, f, "delta-ads", 10)
	return func(ctx context.Context) (time.Duration, error) {
		stop, err := fleet.StartBusyLoops(16)
		if err != nil {
			return 0, err
		}
		defer stop()
		lost, err := fleet.WatchLosses(ctx, 2*time.Minute)
		return encodeCount(lost), err
	}, err
}

// restartUpstreamSetup restarts a different upstream in each trial, because flap damping would delay an upstream that
// restarts repeatedly on the same port.
func restartUpstreamSetup(samePort bool, pause time.Duration) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		fleet, err := scenarios.NewFleet(ctx, f, "grpc", 5, "--no-retries")
		return func(ctx context.Context) (time.Duration, error) {
			took, err := fleet.Restart(ctx, samePort, pause, 10*time.Second)
			fleet.Upstreams = append(fleet.Upstreams[1:], fleet.Upstreams[0])
			return took, err
		}, err
	}
}

// hostsTrial runs one trial of a row on hosts in network namespaces.
type hostsTrial func(context.Context, *scenarios.Machines) (time.Duration, error)

// disconnectHost disconnects and reconnects a different host in each trial. The trial returns the time until Envoy
// removes the host's upstream or, if measureRecovery is set, until Envoy adds it again.
func disconnectHost(measureRecovery bool) hostsTrial {
	next := 0
	return func(ctx context.Context, m *scenarios.Machines) (time.Duration, error) {
		next = next%10 + 1
		removalTime, recoveryTime, err := m.DisconnectAndReconnect(ctx, next)
		if measureRecovery {
			return recoveryTime, err
		}
		return removalTime, err
	}
}

// disconnectHalf measures the loss of a zone: the most hosts that can time out together without activating the guard.
func disconnectHalf(ctx context.Context, m *scenarios.Machines) (time.Duration, error) {
	half := []int{1, 2, 3, 4, 5}
	if err := m.Cut(ctx, true, half...); err != nil {
		return 0, err
	}
	took, err := m.AwaitEndpointCount(ctx, len(half))
	if err != nil {
		return 0, err
	}
	if err := m.Cut(ctx, false, half...); err != nil {
		return 0, err
	}
	if _, err := m.AwaitEndpointCount(ctx, 2*len(half)); err != nil {
		return 0, err
	}
	return took, m.AwaitAllAlive(ctx)
}

// majorityHosts lists six of the ten hosts with an upstream. When that many time out together, the EDS server's guard
// against mass removal keeps them in service.
var majorityHosts = []int{1, 2, 3, 4, 5, 6}

func disconnectMajority(ctx context.Context, m *scenarios.Machines) (time.Duration, error) {
	if err := m.Cut(ctx, true, majorityHosts...); err != nil {
		return 0, err
	}
	lost, err := m.WatchLosses(ctx, 20*time.Second)
	if err != nil {
		return 0, err
	}
	if err := m.Cut(ctx, false, majorityHosts...); err != nil {
		return 0, err
	}
	return encodeCount(lost), m.AwaitUnguarded(ctx)
}

func reconnectMajority(ctx context.Context, m *scenarios.Machines) (time.Duration, error) {
	if err := m.Cut(ctx, true, majorityHosts...); err != nil {
		return 0, err
	}
	if err := m.AwaitGuarded(ctx, len(majorityHosts)); err != nil {
		return 0, err
	}
	if err := m.Cut(ctx, false, majorityHosts...); err != nil {
		return 0, err
	}
	since := time.Now()
	err := m.AwaitUnguarded(ctx)
	return time.Since(since), err
}

// isolateServer disconnects host 0, which runs the EDS server and Envoy, for d. It counts the endpoints that Envoy
// loses during that time or shortly afterwards.
func isolateServer(d time.Duration) hostsTrial {
	return func(ctx context.Context, m *scenarios.Machines) (time.Duration, error) {
		if err := m.Cut(ctx, true, 0); err != nil {
			return 0, err
		}
		lost, err := m.WatchLosses(ctx, d)
		if err != nil {
			return 0, err
		}
		if err := m.Cut(ctx, false, 0); err != nil {
			return 0, err
		}
		after, err := m.WatchLosses(ctx, 10*time.Second)
		return encodeCount(max(lost, after)), err
	}
}

// reconnectServer disconnects host 0, which runs the EDS server, for d. It measures the time from reconnecting it until
// the server reports all upstreams as alive.
func reconnectServer(d time.Duration) hostsTrial {
	return func(ctx context.Context, m *scenarios.Machines) (time.Duration, error) {
		if err := m.Cut(ctx, true, 0); err != nil {
			return 0, err
		}
		time.Sleep(d)
		if err := m.Cut(ctx, false, 0); err != nil {
			return 0, err
		}
		since := time.Now()
		err := m.AwaitAllAlive(ctx)
		return time.Since(since), err
	}
}

func pauseServer(ctx context.Context, m *scenarios.Machines) (time.Duration, error) {
	if err := m.EDS.Signal(syscall.SIGSTOP); err != nil {
		return 0, err
	}
	lost, err := m.WatchLosses(ctx, 5*time.Second)
	if err != nil {
		return 0, err
	}
	if err := m.EDS.Signal(syscall.SIGCONT); err != nil {
		return 0, err
	}
	after, err := m.WatchLosses(ctx, 10*time.Second)
	return encodeCount(max(lost, after)), err
}

func packetLoss(percent int) hostsTrial {
	return func(ctx context.Context, m *scenarios.Machines) (time.Duration, error) {
		if err := m.SetPacketLoss(ctx, percent); err != nil {
			return 0, err
		}
		lost, err := m.WatchLosses(ctx, 5*time.Minute)
		if err != nil {
			return 0, err
		}
		return encodeCount(lost), m.SetPacketLoss(ctx, 0)
	}
}

// setUpHosts creates the network namespaces for a row. It returns the row's trial and a cleanup function.
func (b *bench) setUpHosts(ctx context.Context, r row) (trial, func() error, error) {
	dir, err := os.MkdirTemp(b.dir, "hosts-")
	if err != nil {
		return nil, nil, err
	}
	m, err := scenarios.NewMachines(ctx, scenarios.Options{Binary: b.binary, Envoy: b.envoy, Dir: dir}, r.machines)
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context) (time.Duration, error) { return r.hostsTrial(ctx, m) }, m.Close, nil
}
