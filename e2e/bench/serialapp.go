package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// serialAppRows returns the benchmarks for an application that serves one connection at a time under `rollcall run`,
// which is called the wrapper here. Health checks can delay such an application's requests. The benchmarks measure the
// added latency and how quickly its death is detected.
func serialAppRows() []row {
	var rows []row
	for _, servers := range []int{1, 3} {
		// The median latency may be 110% of that without rollcall, and the 99th percentile 150%.
		for p, maxPercent := range map[int]int{50: 110, 99: 150} {
			rows = append(rows, latencyRow(servers, p, maxPercent))
		}
	}
	slices.SortFunc(rows, func(a, b row) int { return len(a.name) - len(b.name) })
	return append(rows,
		serialAppDeathRow("kill -9 of an application under rollcall run → last request to it",
			func(_ *localfleet.Process, appPID int) error {
				return syscall.Kill(appPID, syscall.SIGKILL)
			}),
		serialAppDeathRow("kill -9 of wrapper and application together → last request to it",
			func(wrapper *localfleet.Process, appPID int) error {
				if err := wrapper.Signal(syscall.SIGKILL); err != nil {
					return err
				}
				// The application dies with its wrapper, so it may be gone already.
				_ = syscall.Kill(appPID, syscall.SIGKILL)
				return nil
			}))
}

// latencyRow compares the application's latency with and without `rollcall run`, at percentile p. It alternates between
// the two, with a new connection for each request.
func latencyRow(servers, p, maxPercent int) row {
	name := fmt.Sprintf("one connection at a time, %s: latency at %d%% of the latency without rollcall",
		map[int]string{1: "one EDS server", 3: "three EDS servers"}[servers], p)
	return row{
		name:      name,
		unit:      percent,
		want:      target{median: encodeCount(maxPercent)},
		maxTrials: 5,
		setup: func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
			direct, wrapped, err := startBoth(ctx, f, servers)
			if err != nil {
				return nil, err
			}
			return func(ctx context.Context) (time.Duration, error) {
				return compareLatency(ctx, direct, wrapped, p)
			}, nil
		},
	}
}

// startBoth starts the given number of EDS servers and two copies of the application, one directly and one under
// `rollcall run`.
func startBoth(ctx context.Context, f *testfleet.Fleet, servers int) (direct, wrapped scenarios.SerialApp, err error) {
	if _, err := f.EDS(ctx); err != nil {
		return direct, wrapped, err
	}
	for range servers - 1 {
		at, err := freeport.Addresses()
		if err != nil {
			return direct, wrapped, err
		}
		if _, err := f.StartEDSAt(at, "--join", f.Addresses.Gossip); err != nil {
			return direct, wrapped, err
		}
	}
	for _, s := range []*scenarios.SerialApp{&direct, &wrapped} {
		dir, err := os.MkdirTemp(f.Dir, "program-")
		if err != nil {
			return direct, wrapped, err
		}
		if *s, err = scenarios.NewSerialApp(dir, "python", 0); err != nil {
			return direct, wrapped, err
		}
	}
	if _, err := direct.Start(); err != nil {
		return direct, wrapped, err
	}
	if _, err := wrapped.Run(f); err != nil {
		return direct, wrapped, err
	}
	if err := direct.AwaitReady(ctx); err != nil {
		return direct, wrapped, err
	}
	return direct, wrapped, localfleet.Eventually(ctx, func(ctx context.Context) error {
		svc, err := f.API.Service(ctx, f.Service)
		if err == nil && len(svc.Hosts) != 1 {
			err = fmt.Errorf("%d hosts", len(svc.Hosts))
		}
		return err
	})
}

// compareLatency returns the p-th percentile of the latency under `rollcall run`, as a percentage of the same
// percentile without it.
func compareLatency(ctx context.Context, direct, wrapped scenarios.SerialApp, p int) (time.Duration, error) {
	const requests = 1000
	var took [2][]time.Duration
	for range requests {
		for i, s := range []scenarios.SerialApp{direct, wrapped} {
			c := testfleet.NewClient(localfleet.LoopbackAddr(s.Port), false)
			a := c.Get(ctx)
			if a.Err != nil {
				return 0, a.Err
			}
			took[i] = append(took[i], a.Received.Sub(a.Sent))
		}
	}
	for i := range took {
		slices.Sort(took[i])
	}
	return encodeCount(int(100 * percentile(took[1], p) / percentile(took[0], p))), nil
}

func serialAppDeathRow(name string, kill func(wrapper *localfleet.Process, appPID int) error) row {
	return row{name: name, want: wantMax(25 * time.Millisecond),
		setup: func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
			if err := startFleet(ctx, f, "grpc"); err != nil {
				return nil, err
			}
			for range bystanders {
				if _, err := startUpstream(ctx, f); err != nil {
					return nil, err
				}
			}
			return func(ctx context.Context) (time.Duration, error) {
				dir, err := os.MkdirTemp(f.Dir, "program-")
				if err != nil {
					return 0, err
				}
				s, err := scenarios.NewSerialApp(dir, uuid.NewString(), 0)
				if err != nil {
					return 0, err
				}
				wrapper, err := s.Run(f)
				if err != nil {
					return 0, err
				}
				defer wrapper.Kill()
				// Args[3] is the body of the application's responses, which identifies it.
				u := &localfleet.Upstream{Process: wrapper, Port: s.Port, ID: s.Args[3]}
				return measureRemovalOf(ctx, f, u, func(context.Context, *localfleet.Upstream) error {
					pid, err := s.PID()
					if err != nil {
						return err
					}
					return kill(wrapper, pid)
				})
			}, nil
		}}
}
