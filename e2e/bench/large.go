package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// The large service has ten real upstreams, which are weighted to receive about 90% of the requests. One HTTP server
// answers at all its other addresses.
const (
	largeServiceSize      = 10_000
	largeServiceUpstreams = 10
	largeWeight           = "10000"
)

// largeRow measures how long requests keep failing after an upstream of a very large service is killed.
var largeRow = row{
	name:      "kill -9 of one of 10,000 endpoints → last failed request",
	want:      wantMax(100 * time.Millisecond),
	maxTrials: 10,
	setup:     killOneOfMany,
}

// largeCPURows returns the rows for the CPU time that the same crash costs, while there are no requests.
func largeCPURows() []row {
	serverPID := func(f *testfleet.Fleet) (int, error) { return f.Processes()[0].PID(), nil }
	envoyPID := func(f *testfleet.Fleet) (int, error) { return envoyPIDOf(f.Processes()[1]) }
	return []row{
		{name: "crash among 10,000 endpoints → the EDS server's CPU time", maxTrials: 10, setup: crashCPUSetup(serverPID)},
		{name: "crash among 10,000 endpoints → Envoy's CPU time", maxTrials: 10, setup: crashCPUSetup(envoyPID)},
	}
}

// crashCPUSetup measures the process that pidOf selects.
func crashCPUSetup(pidOf func(*testfleet.Fleet) (int, error)) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		if _, err := startLargeService(ctx, f); err != nil {
			return nil, err
		}
		pid, err := pidOf(f)
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) (time.Duration, error) {
			u, err := startUpstream(ctx, f, "--weight", largeWeight)
			if err != nil {
				return 0, err
			}
			if err := u.Await(ctx, func(ctx context.Context) error { return checkHealthy(ctx, f, largeServiceSize) }); err != nil {
				return 0, err
			}
			time.Sleep(time.Second) // Let both processes finish with the previous change.
			return cpuForKill(ctx, f, pid, u)
		}, nil
	}
}

// cpuForKill kills u, and returns the CPU time that the process pid uses, beyond its idle rate, until Envoy has forgotten u.
func cpuForKill(ctx context.Context, f *testfleet.Fleet, pid int, u *localfleet.Upstream) (time.Duration, error) {
	idlePerSecond, err := cpuDuring(ctx, pid, func(context.Context) error { time.Sleep(time.Second); return nil })
	if err != nil {
		return 0, err
	}
	killed := time.Now()
	used, err := cpuDuring(ctx, pid, func(ctx context.Context) error {
		err := u.Signal(syscall.SIGKILL)
		for n := largeServiceSize; err == nil && n == largeServiceSize; {
			time.Sleep(time.Second) // Each query costs Envoy CPU time too.
			n, err = f.Admin.HostCount(ctx, localfleet.Backend)
		}
		return err
	})
	return used - time.Duration(float64(idlePerSecond)*time.Since(killed).Seconds()), err
}

func checkHealthy(ctx context.Context, f *testfleet.Fleet, want int) error {
	n, err := f.Admin.HealthyCount(ctx, localfleet.Backend)
	if err == nil && n != want {
		err = fmt.Errorf("envoy has %d endpoints, want %d", n, want)
	}
	return err
}

// startLargeService starts an EDS server, an Envoy and all of the large service but one upstream. It returns the port of
// the endpoints that are not upstreams.
func startLargeService(ctx context.Context, f *testfleet.Fleet) (port int, err error) {
	if err := startFleet(ctx, f, "grpc"); err != nil {
		return 0, err
	}
	for range largeServiceUpstreams - 1 {
		if _, err := startUpstream(ctx, f, "--weight", largeWeight); err != nil {
			return 0, err
		}
	}
	if port, err = freeport.Get(); err != nil {
		return 0, err
	}
	_, err = f.API.Expect(ctx, http.StatusCreated, http.MethodPost, "/edsservice/"+f.Service,
		loopbackHostList(largeServiceSize-largeServiceUpstreams, port))
	return port, err
}

func killOneOfMany(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	port, err := startLargeService(ctx, f)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) (time.Duration, error) {
		others, err := answerOnLoopback(ctx, port)
		if err != nil {
			return 0, err
		}
		defer others.Close()
		return measureKillInLargeService(ctx, f)
	}, nil
}

func measureKillInLargeService(ctx context.Context, f *testfleet.Fleet) (time.Duration, error) {
	u, err := startUpstream(ctx, f, "--weight", largeWeight)
	if err != nil {
		return 0, err
	}
	load := startLoad(ctx, f)
	defer load.Stop()
	if _, err := load.First(ctx, answeredBy(u.ID)); err != nil {
		return 0, err
	}
	time.Sleep(time.Second) // Let Envoy finish processing the previous change.
	killed := time.Now()
	if err := u.Signal(syscall.SIGKILL); err != nil {
		return 0, err
	}
	// Wait before querying Envoy, because admin requests run on the thread that also processes the update.
	time.Sleep(time.Second)
	if err := checkHealthy(ctx, f, largeServiceSize-1); err != nil {
		return 0, fmt.Errorf("a second after the kill: %w", err)
	}
	answers, err := finishLoad(ctx, load)
	return timeOfLast(answers, killed, func(a localfleet.Answer) bool { return a.Failure() != nil }), err
}

// loopbackHostList returns a request body that adds n loopback addresses to a service.
func loopbackHostList(n, port int) string {
	hosts, ip := make([]string, n), netip.MustParseAddr("127.64.0.0")
	for i := range hosts {
		ip = ip.Next()
		hosts[i] = fmt.Sprintf(`{"ip_address":"%s","port":%d}`, ip, port)
	}
	return `{"hosts":[` + strings.Join(hosts, ",") + `]}`
}

// answerOnLoopback serves HTTP on a port of every loopback address, and on no other interface.
func answerOnLoopback(ctx context.Context, port int) (*http.Server, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var err error
		return errors.Join(c.Control(func(fd uintptr) { err = syscall.BindToDevice(int(fd), "lo") }), err)
	}}
	lis, err := config.Listen(ctx, "tcp4", fmt.Sprint(":", port))
	if err != nil {
		return nil, err
	}
	s := &http.Server{
		ReadHeaderTimeout: time.Minute,
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, uuid.Nil) }),
	}
	go func() { _ = s.Serve(lis) }() // Serve returns when the server is closed.
	return s, nil
}
